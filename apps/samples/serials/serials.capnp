@0x9bddfddc1a817403;
using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("serials");

struct Next {}                                            # Request to the singleton.
struct Serial { number @0 :UInt64; node @1 :Text; }
struct Reserve { count @0 :UInt32; }                      # Message to the entity.
struct Block { first @0 :UInt64; end @1 :UInt64; }
