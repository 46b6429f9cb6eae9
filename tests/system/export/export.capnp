@0xe7a4c19b5d3f8026;
# The schema of the read model in docs/write/flows.md.
using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("read_model");

struct Order { status @0 :Text; }
struct SetStatus { status @0 :Text; }
struct OrderChanged { key @0 :Text; status @1 :Text; }
