@0xb0c4d7e85f19a326;
using Cxx = import "/capnp/c++.capnp";
using Merge = import "/understudy/merge.capnp";
$Cxx.namespace("counter");

struct Add {            # Request: adds an amount to the named counter.
  name @0 :Text;
  amount @1 :Int64;
}

struct Get {            # Request: returns the value of the named counter.
  name @0 :Text;
}

struct Total {          # The reply, and the record that is stored for each counter.
  value @0 :Int64 $Merge.counter;   # A CRDT counter: concurrent additions are summed.
}
