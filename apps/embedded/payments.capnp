@0xb9d3a6f1c47e2058;
using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("payments");

struct Sum { cents @0 :UInt64; count @1 :UInt32; }  # The state of an account, and of the ledger.
struct Credit { cents @0 :UInt32; }
