@0xe83b5c90a47d12f6;
# The messages of the tests of plain actors.
using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("plain");

struct Play { script @0 :UInt32; }  # Runs a function of the test in a puppet.

struct Add { amount @0 :Int32; }
struct Locate {}
struct Weigh { parcels @0 :List(Parcel); struct Parcel { grams @0 :Float64; } }
struct Location { node @0 :Text; epoch @1 :UInt64; }

# See endings_test.cpp.
enum Ending {
  reply @0;
  reject @1;
  forbid @2;
  unavailable @3;
  passRejection @4;
  passUnavailable @5;
  passBug @6;
  passUnknown @7;
  unavailableAfterWrite @8;
  unavailableBesideCall @9;
  passAfterWrite @10;
  dropResponder @11;
  throw @12;
  throwInJob @13;
  outliveActor @14;
  timeOut @15;
  unavailableInJob @16;
  rejectAfterWrite @17;
  forbidAfterWrite @18;
  respondAfterWrite @19;
  rejectBesideWrite @20;
  rejectBesideRead @21;
  undo @22;
  undoByResponder @23;
  passRejectionAfterItsWrite @24;
  ignoreRejection @25;
}
struct End { how @0 :Ending; }
struct EndInCallback { how @0 :Ending; }

# See actor_sends_test.cpp and monitors_test.cpp.
struct Notes { text @0 :Text; }
struct Note { text @0 :Text; node @1 :Text; count @2 :UInt32 = 1; withinMillis @3 :UInt32; }
struct Withdraw { text @0 :Text; }
struct Erase {}
struct Register { node @0 :Text; }
