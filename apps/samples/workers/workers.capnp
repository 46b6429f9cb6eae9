@0xc5a1d7e2904b6f38;
using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("primes");

struct CountPrimes { below @0 :UInt32; }  # Request to the dispatcher.
struct Total {
  count @0 :UInt32;
  nodes @1 :List(Text);                   # The nodes whose workers have contributed.
}

struct Search { from @0 :UInt32; below @1 :UInt32; }  # One job for a worker.
struct Found { count @0 :UInt32; node @1 :Text; }
