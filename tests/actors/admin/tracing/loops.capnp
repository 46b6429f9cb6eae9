@0xb5e81d6c47a0f293;
using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("loops");

# The states of the entities.
struct Runs { count @0 :UInt32; }
struct Rounds { count @0 :UInt32; }

struct Crowd { count @0 :UInt32; }
struct Polls { count @0 :UInt32; }

struct Hop { left @0 :UInt32; }
struct Ring { left @0 :UInt32; }
struct Knock {}
struct Begin {}
