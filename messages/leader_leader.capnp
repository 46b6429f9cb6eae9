@0xb3f19c64a07de285;
# Replicas that all take writes (leader-leader, leaderless): each tells the others what it has, and sends them what
# they lack. Entries, bundles, vectors and pieces are encoded by runtime/versions.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::message");

struct SyncStatus {          # at every beat while something is new, and at once when the receiver's clients wait for it
  incarnation @0 :UInt64;            # another number each time that the replica is opened
  heartbeat @1 :UInt64;           # grows within a run
  ackedHeartbeat @2 :UInt64;          # the newest beat of the receiver that had come; 0: its whole vector is not known,
  ackedIncarnation @8 :UInt64;       # which was of this run
  durableVector @3 :Data;           # what is on this replica's disk
  fullVector @4 :Bool;            # else the vector has only what is new since the beat that the receiver has heard
  initialized @5 :Bool;            # false: its directory is new, and it takes no requests yet
  diskFull @6 :Bool;             # its disk has no space: send it only what frees some
  offersSnapshot @7 :Bool;           # the receiver lacks what this log no longer has: it may ask for the records
  round @9 :UInt64;       # the newest of this run: answer a new one at once
  ackedRound @10 :UInt64;       # the newest question of the receiver, of the run that was heard
  unsyncedVector @11 :Data;        # applied and not on the disk yet, beyond `vector`; leaderless only
  needsEntries @12 :Bool;           # the sender waits for what the receiver has: give it now, whoever made it
  rollbackDetected @13 :Bool;        # the receiver's disk has had more than it has now
  serving @14 :Bool;          # it takes requests
  ackRequested @15 :Bool;            # something is new here: say at the next beat that it has come
  origin @16 :UInt64;        # of the entries that are made here now; 0: none were yet
  placementHash @17 :UInt64;         # leaderless: as in OwnerState; leader-leader: 0
  tailSettled @18 :Bool;           # leaderless: the sender takes back none of its own entries any more
  quiescent @19 :Bool;           # nothing is new anywhere: its next beats come late
  reserveExhausted @20 :Bool;       # leaderless: its disk has no space even for what frees some
  # Leases (actors/multi_writer/quorum_leases.hpp), leaderless only:
  sequence @21 :UInt64;        # of this message, in the run: what an older one says of leases is over
  wantsLease @22 :Bool;      # with the answer to `question`
  leaseMicros @23 :UInt32;   # granted to the receiver with `answers`, from its question on
  uncounted @24 :Bool;       # another owner holds a lease and lacks some of that: what is new in `vector` counts for no
                             # majority yet
}

struct EntryBatches {        # what the receiver lacks
  batches @0 :List(Data);    # each as it lies in the sender's log
  ackRequested @1 :Bool;            # clients wait until they are on the receiver's disk: say so at once
  freesSpace @2 :Bool;            # the last one only takes records away: a full disk has a reserve for it
  incarnation @3 :UInt64;            # of the sender (ReplicaHas.run): what comes late of a former run may have been taken back
}

struct RecordsSnapshotRequest {       # by a replica that lacks what the receiver's log has forgotten
  requestId @0 :UInt64;         # of this question; echoed
  cursor @1 :RecordsSnapshotCursor;    # to go on from
}

struct RecordsSnapshotCursor {        # how far a replica has given its records: first their pieces, then what was written
                             # meanwhile. Made by the giver; all 0: the beginning
  slot @0 :UInt32;           # of the next piece
  logNext @1 :UInt64;        # in the giver's log: what was written since the first piece begins here
  logEnd @2 :UInt64;         # and ends before this; 0: pieces are left
  installCount @3 :UInt64;          # how often the giver had itself taken records, and
  incarnation @4 :UInt64;            # its run: what is given belongs together only within both
}

struct RecordsSnapshotChunk {
  requestId @0 :UInt64;
  logRecords @1 :List(Data);      # as the receiver's log will have them
  nextCursor @2 :RecordsSnapshotCursor;
  first @4 :Bool;             # these are the first: what came before does not belong to them
  last @3 :Bool;            # that was all
}
