@0xd1c2b3a495867768;     # A unique file id. `capnp id` generates one.
using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("shop");

struct Order {           # A request that sells `pieces` units of an item.
  item @0 :Text;
  pieces @1 :UInt32;
}

struct Count {           # A request for the number of units sold.
  item @0 :Text;
}

struct Sold {            # The reply, and the record that is stored for each item.
  pieces @0 :UInt64;
}
