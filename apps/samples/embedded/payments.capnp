@0xb9d3a6f1c47e2058;
using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("payments");

struct Account { cents @0 :UInt64; count @1 :UInt32; }
struct Credit { event @0 :UInt64; customer @1 :Text; cents @2 :UInt32; }  # The body of a webhook.
struct Event {}  # A row for each Credit that an account has received.
struct Spend { cents @0 :UInt32; }
struct Balance {}
