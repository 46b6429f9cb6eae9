@0xb3f19c64a07de285;
# Replicas that all take writes (leader-leader, leaderless): each tells the others what it has, and sends them what
# they lack. Entries, bundles, vectors and pieces are encoded by runtime/versions.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("us::message");

struct ReplicaHas {          # at every beat while something is new, and at once when the receiver's clients wait for it
  run @0 :UInt64;            # another number each time that the replica is opened
  heartbeat @1 :UInt64;           # grows within a run
  heard @2 :UInt64;          # the newest beat of the receiver that had come; 0: its whole vector is not known,
  heardRun @8 :UInt64;       # which was of this run
  vector @3 :Data;           # what is on this replica's disk
  whole @4 :Bool;            # else the vector has only what is new since the beat that the receiver has heard
  begun @5 :Bool;            # false: its directory is new, and it takes no requests yet
  full @6 :Bool;             # its disk has no space: send it only what frees some
  offers @7 :Bool;           # the receiver lacks what this log no longer has: it may ask for the records
  question @9 :UInt64;       # the newest of this run: answer a new one at once
  ackedRound @10 :UInt64;       # the newest question of the receiver, of the run that was heard
  received @11 :Data;        # applied and not on the disk yet, beyond `vector`; leaderless only
  lacks @12 :Bool;           # the sender waits for what the receiver has: give it now, whoever made it
  wentBack @13 :Bool;        # the receiver's disk has had more than it has now
  serves @14 :Bool;          # it takes requests
  asks @15 :Bool;            # something is new here: say at the next beat that it has come
  origin @16 :UInt64;        # of the entries that are made here now; 0: none were yet
  table @17 :UInt64;         # leaderless: as in OwnerState; leader-leader: 0
  stays @18 :Bool;           # leaderless: the sender takes back none of its own entries any more
  quiescent @19 :Bool;           # nothing is new anywhere: its next beats come late
  noReserve @20 :Bool;       # leaderless: its disk has no space even for what frees some
  # Leases (actors/multi_writer/leases.hpp), leaderless only:
  number @21 :UInt64;        # of this message, in the run: what an older one says of leases is over
  wantsLease @22 :Bool;      # with the answer to `question`
  leaseMicros @23 :UInt32;   # granted to the receiver with `answers`, from its question on
  uncounted @24 :Bool;       # another owner holds a lease and lacks some of that: what is new in `vector` counts for no
                             # majority yet
}

struct EntryBundles {        # what the receiver lacks
  bundles @0 :List(Data);    # each as it lies in the sender's log
  waits @1 :Bool;            # clients wait until they are on the receiver's disk: say so at once
  frees @2 :Bool;            # the last one only takes records away: a full disk has a reserve for it
  run @3 :UInt64;            # of the sender (ReplicaHas.run): what comes late of a former run may have been taken back
}

struct RecordsWanted {       # by a replica that lacks what the receiver's log has forgotten
  number @0 :UInt64;         # of this question; echoed
  place @1 :RecordsPlace;    # to go on from
}

struct RecordsPlace {        # how far a replica has given its records: first their pieces, then what was written
                             # meanwhile. Made by the giver; all 0: the beginning
  slot @0 :UInt32;           # of the next piece
  logNext @1 :UInt64;        # in the giver's log: what was written since the first piece begins here
  logEnd @2 :UInt64;         # and ends before this; 0: pieces are left
  taken @3 :UInt64;          # how often the giver had itself taken records, and
  run @4 :UInt64;            # its run: what is given belongs together only within both
}

struct RecordsSnapshotChunk {
  number @0 :UInt64;
  logRecords @1 :List(Data);      # as the receiver's log will have them
  next @2 :RecordsPlace;
  first @4 :Bool;             # these are the first: what came before does not belong to them
  whole @3 :Bool;            # that was all
}
