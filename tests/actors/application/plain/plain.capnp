@0xe83b5c90a47d12f6;
# The messages of the tests of plain actors.
using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("plain");

struct Play { script @0 :UInt32; }  # Runs a function of the test in a puppet.

struct Add { amount @0 :Int32; }
struct Locate {}
struct Location { node @0 :Text; epoch @1 :UInt64; }
