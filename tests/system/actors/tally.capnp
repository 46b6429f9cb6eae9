@0xd60d19daa0a8c535;
# The messages of tally_program.cpp.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("tally");

struct Count {
  value @0 :Int64;
}

struct Add {
  amount @0 :Int64;
  delayMillis @1 :UInt16;  # The handler blocks for this long.
}

struct Get {}

struct Reset {}

struct Echo {
  name @0 :Text;
  bytes @1 :Data;
}
