@0xc7f3a1e9504b6d82;
# The messages and states of the test program in courier.hpp.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("courier");

enum Behavior {
  accept @0;
  reject @1;
  crash @2;
  bug @3;
  compute @4;              # Takes 40 ms, or 2 s in an effect.
  hang @5;                 # Never returns.
}

struct Source {
  sent @0 :UInt64;
  answered @1 :UInt64;
  rejected @2 :UInt64;
  misordered @3 :UInt64;   # The answers that did not follow their predecessor.
  lastReply @4 :UInt64;
  lastError @5 :Text;
  rings @6 :UInt64;
  earlyRings @7 :UInt64;
  armed @8 :UInt64;
  lateMs @9 :Int64;        # The longest delay of a timer.
  bugs @10 :UInt64;        # The answers that reported an internal error.
}

struct Sink {
  count @0 :UInt64;
  misordered @1 :UInt64;   # The items that did not follow their predecessor.
  last @2 :UInt64;
  isRepaired @3 :Bool;     # If true, the sink accepts all items.
}

struct Emit {              # Sends an Item, which has an answer, or a Note, which has none.
  to @0 :Text;
  behavior @1 :Behavior;
  asNote @2 :Bool;
  count @3 :UInt32 = 1;    # With 0, the source itself follows `behavior`.
  failAfterSending @4 :Bool;
  toArchive @5 :Bool;      # Selects the sink type of the second service.
  asPostcard @6 :Bool;     # Sends a Note to the effect, which rejects it.
}
struct Item { number @0 :UInt64; behavior @1 :Behavior; }
struct Note { number @0 :UInt64; behavior @1 :Behavior; }
struct Receipt { count @0 :UInt64; }
struct Arm { delayMs @0 :UInt32; name @1 :Text; behavior @2 :Behavior; count @3 :UInt32 = 1; }
struct Disarm { name @0 :Text; }
struct Ring { dueMs @0 :Int64; behavior @1 :Behavior; }
struct Mail { behavior @0 :Behavior; }
struct Count {}
struct Add { amount @0 :UInt64; }
struct Repair {}
struct Erase {}
struct Ping { number @0 :UInt32; }
struct Pong { number @0 :UInt32; node @1 :Text; }
struct Lookup { key @0 :Text; }

struct Club { members @0 :List(Text); pongs @1 :List(Pong); flags @2 :List(Bool); }
