@0xd82b6f4a9c13e705;
# The schema of the example in docs/write/entities.md.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("shop");

enum Status { reserving @0; reserved @1; paid @2; failed @3; }
struct Stock { count @0 :UInt32; }
struct Order { item @0 :Text; status @1 :Status; }

struct Restock { count @0 :UInt32; }
struct Count {}
struct Reserve {}
struct Place { item @0 :Text; }
struct Pay {}
struct Expire {}
struct Ship { item @0 :Text; }
