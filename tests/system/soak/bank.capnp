@0xe3b1c5a7d94f2086;
# The state and the messages of bank_main.cpp.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("soak");

struct Account {
  balance @0 :Int64;      # May be negative. All balances start at 0.
  deposits @1 :UInt32;    # The transfers that have arrived at this account.
  # The account's own transfers that have passed each stage:
  ordered @2 :UInt32;
  released @3 :UInt32;
  confirmed @4 :UInt32;
  completed @5 :UInt32;
}

struct Transfer { name @0 :Text; to @1 :Text; amount @2 :UInt32; delayMs @3 :UInt32; }
struct Release { transfer @0 :Transfer; }
struct Deposit { transfer @0 :Transfer; }
struct Receipt { name @0 :Text; }
