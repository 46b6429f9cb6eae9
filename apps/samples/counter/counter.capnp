@0x8963af6f1fb5d7cd;
using Merge = import "/understudy/merge.capnp";

# With several writers, $Merge.counter sums the concurrent additions of all nodes (a CRDT).
struct Total { value @0 :Int64 $Merge.counter; }   # The state, and the reply.
struct Add { amount @0 :Int64; }                   # The request.
