@0xb7d41c9e52a8f063;
# How nodes tell each other which work has crashed them. See runtime/node/crashes/crash_ledger.hpp.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::message");

struct Work {
  # One run of a handler. See runtime/core/calls/running_work.hpp.
  handler @0 :Text;
  kind @1 :UInt8;        # Says what `id` is: 1 for the hash of the key, and 2 for an item.
  id @2 :UInt64;
  sender @3 :UInt32;
  key @4 :Data;          # The start of the key, for people.
  keyOfItem @5 :UInt64;  # The hash of an item's key.
}

struct Crash {
  # See runtime/node/crashes/crash_record.hpp.
  node @0 :UInt64;
  incarnation @1 :UInt64;
  work @2 :Work;
  cause @3 :Cause;
  ageMillis @4 :UInt32;
  isResumed @5 :Bool;
  release @6 :UInt64;

  enum Cause {
    abort @0;
    segmentationFault @1;
    busError @2;
    arithmeticError @3;
    illegalInstruction @4;
    exit @5;
    hang @6;
    memory @7;
  }
}

struct CrashLedger {
  # All crashes that the sender knows of. The sender repeats the message until it is confirmed.
  nonce @0 :UInt64;
  crashes @1 :List(Crash);
  blocking @2 :List(Blocking);

  struct Blocking {
    # A handler that is blocking another node, and may soon count as a crash.
    node @0 :UInt64;
    work @1 :Work;
    millis @2 :UInt32;       # For how long it has run.
  }
}

struct CrashLedgerReceived {
  nonce @0 :UInt64;
}
