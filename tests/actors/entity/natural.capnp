@0xe6b1c94a7d20f358;
# The types of the tests of code that a new user would naturally write.

using Cxx = import "/capnp/c++.capnp";
using Check = import "/understudy/check.capnp";
$Cxx.namespace("natural");

# -- Values

struct Profile {
  name @0 :Text;
  previous @1 :Text;
  tags @2 :List(Text);
  count @3 :UInt32;
  photo @4 :Data;
}
struct Rename { name @0 :Text; }
struct RenameRow { name @0 :Text; }
struct Tag { text @0 :Text; }
struct Count { times @0 :UInt32; photoBytes @1 :UInt32; }
struct Fill { rows @0 :UInt32; rowBytes @1 :UInt32; }
struct Show { asksForMore @0 :Bool; }
struct Resume { cursor @0 :Text; asksForGap @1 :Bool; }
struct Trim {}
struct Expire {}
struct Erase {}

struct Comment { text @0 :Text; replies @1 :List(Comment); }
struct Answer {}

struct Measure {
  amount @0 :Float64;
  share @1 :Float32 = 0.5;
  samples @2 :List(Float32);
  inner @3 :Measure;
  limit @4 :Float64 $Check.allowNonFinite;
}

# -- Two versions of a state

struct OldAddress { city @0 :Text; }
struct NewAddress { city @0 :Text; zip @1 :Text; }
struct OldCustomer { address @0 :OldAddress; former @1 :List(OldAddress); moves @2 :UInt32; }
struct NewCustomer { address @0 :NewAddress; former @1 :List(NewAddress); moves @2 :UInt32; }
struct Plant {}
struct Move {
  how @0 :How;
  enum How { inPlace @0; anew @1; rebuildingTheList @2; shorteningTheList @3; rotatingTheList @4; }
}
struct MoveLater { byTimer @0 :Bool; }

# -- Flows and effects

struct Order { end @0 :Text; price @1 :UInt32; }
struct Place {}
struct Approve {}
struct Confirm {}
struct Quote {}
struct Price { cents @0 :UInt32; }
struct Charge {
  how @0 :How;
  enum How { once @0; twice @1; twiceWithKeys @2; thenInvalid @3; thenUndone @4; declined @5; unchecked @6; tolerated @7; }
}
