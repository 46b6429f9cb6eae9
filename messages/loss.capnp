@0x9b6f0d52e7a3c841;
# The disk format and JSON output of the loss journal, in which a replica records the writes that
# replication has discarded.

using Cxx = import "/capnp/c++.capnp";
using Json = import "/capnp/compat/json.capnp";
$Cxx.namespace("understudy::message");

struct Loss {
  service @0 :Text;
  epoch @1 :UInt64;
  index @2 :UInt64;            # Index of the discarded log entry.
  position @3 :UInt32;         # Position of the request within the log entry.
  kind @4 :LossKind;
  origin @5 :Text;               # The node that executed the request.
  node @6 :Text;               # The node that keeps this journal.
  reason @7 :Text;
  executedAtMillis @8 :Int64 $Json.name("executed_at_ms");
  # Wall clock time on the origin node when the request was executed.
  lostAtMillis @9 :Int64 $Json.name("lost_at_ms");
  # Wall clock time on the journal's node when the write was discarded.
  session @10 :UInt64;
  sequence @11 :UInt64;
  keys @12 :List(Data);        # Keys of the records that the request had changed.
  type @13 :UInt64;  # Cap'n Proto type id of the request, or 0 if the request was not retained.
  body @14 :Data;              # The request as a serialized Cap'n Proto message.
  partition @15 :UInt32;       # Index of the partition within the service.
  partitions @16 :UInt32 = 1;  # Number of partitions of the service.
  etag @17 :UInt64;
  # Digest of the records at `keys` in the state that the group kept after the loss. 0 if unknown.
  partial @18 :Bool;           # True if other changes of the request have taken effect.
}

enum LossKind {
  acknowledged @0;             # The client may have received an acknowledgement of the write.
  unacknowledged @1;  # The client received no acknowledgement, at most the outcome "unknown".
}

enum LossState {
  lost @0;
  survived @1;  # Another replica kept the entry, and the entry was committed after all.
  executedAgain @2;            # The client retried the request, and the retry was executed.
  uncertain @3;
  # The request may have been executed again, but a snapshot has replaced the log entries that would
  # show the retry.
  replaying @4;                # The request was resubmitted, and the outcome is not known yet.
  replayed @5;
  replayRejected @6;
  # The request was resubmitted and rejected. The request may be resubmitted again.
  withoutEffect @7;            # The client's retry was executed, but changed no record.
}

struct LossUpdate {              # Records a new state for a lost write that was journaled earlier.
  epoch @0 :UInt64;
  index @1 :UInt64;
  position @2 :UInt32;
  state @3 :LossState;
  wallMillis @4 :Int64;
}

struct LossEntry {             # One record in a file of the loss journal.
  union {
    loss @0 :Loss;
    update @1 :LossUpdate;
  }
}

struct ConflictList {
  # Lists the records that several nodes wrote concurrently. Stored in a file next to the loss
  # journal.
  unresolvedCount @0 :UInt64;
  # Number of records for which it is not yet decided which writes are lost.
  records @1 :List(Record);    # The records with the most conflicts.
  resolvedVector @2 :Data;
  # An encoded version vector (see actors/replication/multi_writer/crdt). All lost writes that the vector covers are in the
  # loss journal.
  resolvedVectorHash @3 :UInt64;      # XXH3 checksum of resolvedVector.

  struct Record {
    key @0 :Data;
    conflicts @1 :UInt64;      # Lower bound on the record's conflicts since the node started.
    unresolved @2 :Bool;
  }
}
