@0xd3fc7fb0484ae0e8;
# The messages and states of the swarm's application (application.hpp).

using Cxx = import "/capnp/c++.capnp";
using Merge = import "/understudy/merge.capnp";
$Cxx.namespace("understudy::swarm");

struct Job {
  # Tells a handler how to behave.
  id @0 :UInt64;
  micros @1 :UInt32;  # The time that the handler takes.
  ending @2 :Ending;
  padding @3 :Data;
  tag @4 :Text;  # Names the job in a loss journal.

  enum Ending { succeed @0; reject @1; crash @2; }
}

struct Total { value @0 :Int64 $Merge.counter; }
struct Tally {
  # Counts each addition twice: in `value`, which watchers read, and in one of the shares.
  value @0 :Int64 $Merge.counter;
  shares @1 :List(Share) $Merge.map("id");

  struct Share { id @0 :UInt64; value @1 :Int64 $Merge.counter; }
}
struct Add { job @0 :Job; amount @1 :Int64; }
struct Get { job @0 :Job; }

struct Marks { marks @0 :List(UInt64) $Merge.set; }
struct Deliver { mark @0 :UInt64; }
struct Ask { job @0 :Job; }
struct Charge { job @0 :Job; }
struct Cancel { id @0 :UInt64; }
struct Due { id @0 :UInt64; atMillis @1 :Int64; }

struct Start {
  job @0 :Job;
  background @1 :Job;  # For the handlers that follow the first one.
  way @2 :Way;
  delayMillis @3 :UInt32;

  enum Way { message @0; timer @1; effect @2; }
}
struct Await { start @0 :Start; }
struct Publish { start @0 :Start; }
struct Progress { start @0 :Start; request @1 :Text; }
struct Journey { start @0 :Start; request @1 :Text; }
struct Parcel { start @0 :Start; request @1 :Text; }
struct Order {
  id @0 :UInt64;
  action @1 :Action;
  enum Action { charge @0; refund @1; ship @2; }
}

struct Haul { first @0 :UInt64; count @1 :UInt32; }  # Sends trips with consecutive ids.
struct Trip { id @0 :UInt64; sentNanos @1 :Int64; }

struct Reminder { events @0 :Int64 $Merge.counter; }
struct Arm { job @0 :Job; delayMillis @1 :UInt32; latestMillis @2 :Int64; }
struct Disarm { job @0 :Job; }

struct Once { job @0 :Job; }
struct Repeatable { job @0 :Job; }

struct Chore {
  # Tells a plain actor how to behave (plain_actors.hpp).
  id @0 :UInt64;
  act @1 :Act;
  millis @2 :UInt32;  # The delay of a timer, or the length of a job.
  isSlow @3 :Bool;    # The handler takes slow_chore_time.

  enum Act {
    reply @0;
    reject @1;
    dropResponder @2;
    replyFromTimer @3;
    replyFromJob @4;
    replyFromCall @5;
    throwInHandler @6;
    throwInTimer @7;
    throwInJob @8;
    throwInCall @9;
    replyFromCoroutine @10;
    rejectInCoroutine @11;
    throwInCoroutine @12;
    jobFromTimer @13;
    jobAfterReply @14;
    # These first read an entity, write it, or leave a write open, depending on the chore's id.
    unavailable @15;
    passOnRejection @16;
    passOnFromCallback @17;
  }
}
struct Idle { millis @0 :UInt32; }

# See export_trial.hpp.
struct Exporter { sent @0 :UInt64; }
struct Export {
  id @0 :UInt64;
  target @1 :Target;
  host @2 :Text;  # Only for a worker.
  ending @3 :Ending;
  sender @4 :Text;       # The exporter sets these two fields.
  position @5 :UInt64;

  enum Target { effect @0; chief @1; worker @2; anyDeputy @3; }
  enum Ending { succeed @0; reject @1; unavailableOnce @2; throwOnce @3; slow @4; abortOnce @5; }
}

# See backlog_drill.hpp.
struct Ship {
  route @0 :Route;
  padding @1 :Data;
  repeats @2 :UInt32;  # For the route `timer`: how many rows the timer exports.
  sender @3 :Text;

  enum Route { effect @0; actor @1; message @2; timer @3; deadLetter @4; otherServices @5; }
}
struct ShipDue { row @0 :Ship; }

# See monitor_trial.hpp.
struct SetMonitor { id @0 :UInt64; }
struct CancelMonitor { id @0 :UInt64; }
struct Register { id @0 :UInt64; }

# See large_data_drill.hpp.
struct Catalog {
  touches @0 :Int64 $Merge.counter;
  title @1 :Text $Merge.newest;
  names @2 :List(Text) $Merge.set;
  entries @3 :List(Entry) $Merge.map("id");

  struct Entry { id @0 :UInt32; votes @1 :Int64 $Merge.counter; label @2 :Text $Merge.newest; }
}
struct Revise {
  action @0 :Action;
  number @1 :UInt32;
  text @2 :Text;

  enum Action { touch @0; vote @1; relabel @2; addName @3; removeName @4; retitle @5; fill @6; }
}
struct Browse {}
struct Extend { count @0 :UInt32; kept @1 :UInt32; }
struct Follow { cursor @0 :Text; looksForGap @1 :Bool; }
struct Followed { cursor @0 :Text; hasGap @1 :Bool; values @2 :List(Int64); }
struct Sweep { cursor @0 :UInt32; }
struct Swept { cursor @0 :UInt32; sum @1 :Int64; }
