@0xa7c3e5f10b2d4968;
# Requests and replies of the echo actor that the tests of the balancer use.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::test");

struct Echo {                # An idempotent request.
  number @0 :UInt64;
  text @1 :Text;
}
struct Charge {              # A request that must be executed at most once.
  number @0 :UInt64;
}
struct Echoed {
  number @0 :UInt64;
  node @1 :Text;             # The node that executed the request.
}
