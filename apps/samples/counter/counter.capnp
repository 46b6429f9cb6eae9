@0x8963af6f1fb5d7cd;
using Merge = import "/understudy/merge.capnp";

struct Total {          # The state of one counter, and the reply to Add.
  value @0 :Int64 $Merge.counter;   # A CRDT counter: concurrent additions are summed.
}

struct Add {            # Request: adds an amount to the counter.
  amount @0 :Int64;
}
