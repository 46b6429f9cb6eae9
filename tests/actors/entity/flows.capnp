@0x9c7965895741dd44;
using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("flows");

struct Notes { text @0 :Text; count @1 :UInt32; ids @2 :List(Text); }
struct Item { value @0 :UInt64; padding @1 :Data; }

struct Ask { text @0 :Text; delayMs @1 :UInt32; }  # A desk replies after the delay, or at Release.
struct Release { text @0 :Text; }
struct Forward { to @0 :Text; delayMs @1 :UInt32; }
struct Due { id @0 :Text; }
struct Reset {}

struct Start { attempts @0 :UInt32; withinMs @1 :UInt32; name @2 :Text; }
struct Stop { name @0 :Text; }
struct Work {}
struct Undo {}
struct Tick {}

struct Change {
  operations @0 :List(Operation);
  fails @1 :Bool;            # Throws after the operations.
  struct Operation {
    enum Kind { put @0; erase @1; append @2; clear @3; eraseEntity @4; after @5; before @6; fanOut @7; askEach @8; }
    kind @0 :Kind;
    key @1 :Text;
    value @2 :UInt64;        # The limit of a read.
    bytes @3 :UInt32;
  }
}
struct Fill { from @0 :UInt32; count @1 :UInt32; }
struct Page { cursor @0 :Text; limit @1 :UInt32; key @2 :Text; }
struct Rows { items @0 :List(Item); keys @1 :List(Text); cursor @2 :Text; size @3 :UInt64; }
