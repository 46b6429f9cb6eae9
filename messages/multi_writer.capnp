@0xb3f19c64a07de285;
# Anti-entropy messages for the multi-writer patterns (leader-leader and leaderless replication).
# Each replica reports its version vector to its peers, and sends each peer the entries that the
# peer lacks. actors/replication/multi_writer/crdt encodes the entry batches and the version vectors.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::message");

struct SyncStatus {
  # Reports a replica's version vector to a peer. Sent with every heartbeat while there are changes,
  # and immediately if clients of the receiver are waiting for the report.
  incarnation @0 :UInt64;
  # Changes each time the sending replica is opened. 0 in the answer of a replica that is still
  # loading its log, which sets no other field.
  heartbeat @1 :UInt64;           # Heartbeat number, which increases within an incarnation.
  ackedHeartbeat @2 :UInt64;
  # The latest heartbeat that the sender has received from the receiver. 0 if the sender does not
  # know the receiver's full version vector.
  ackedIncarnation @8 :UInt64;       # The receiver's incarnation that ackedHeartbeat belongs to.
  durableVector @3 :Data;  # Version vector of the entries that are durable on the sender's disk.
  fullVector @4 :Bool;
  # If false, durableVector holds only the changes since the heartbeat that the receiver has
  # acknowledged.
  baseHeartbeat @21 :UInt64;
  # The heartbeat to which durableVector is relative. 0 if fullVector is true.
  initialized @5 :Bool;
  # False if the sender's data directory is new or joining, and counts toward no quorum yet.
  diskFull @6 :Bool;
  # True if the sender's disk is full. Peers should then send only entries that free space.
  backlogged @23 :Bool;
  # True if the sender has no memory for further entries until its disk has caught up.
  offersSnapshot @7 :Bool;
  # True if the receiver lacks entries that the sender's log has compacted. The receiver may then
  # request a snapshot.
  round @9 :UInt64;
  # The sender's latest round of status queries. The receiver answers a new round immediately.
  ackedRound @10 :UInt64;  # The latest round that the sender has received from ackedIncarnation.
  unsyncedVector @11 :Data;
  # Version vector of the entries beyond durableVector that the sender has applied but not yet
  # synced.
  needsEntries @12 :Bool;
  # True if the sender is waiting for entries that the receiver has. The receiver should send the
  # entries now, regardless of their origin.
  rollbackDetected @13 :Bool;
  # True if the sender has detected a rollback of the receiver's disk: the receiver once reported
  # more durable entries than it has now.
  serving @14 :Bool;          # True if the sender accepts requests.
  ackRequested @15 :Bool;
  # True if the sender's status has changed. The receiver should acknowledge this message with the
  # next heartbeat.
  origin @16 :UInt64;
  # The origin (writer id) of the entries that the sender now creates. 0 if the sender has not
  # created an entry yet.
  assignmentVersion @22 :UInt64;
  # The version of the partition's assignment that the sender follows. The message counts toward a
  # quorum only at a receiver with the same version.
  replicasHash @17 :UInt64;  # Never written. Cap'n Proto requires consecutive field numbers.
  awaitsDurability @18 :Bool;
  # True if a client of the sender is waiting for the sender's entries to become durable elsewhere.
  # The receiver should request the entries that it lacks, and report them once they are durable.
  quiescent @19 :Bool;
  # True if no replica has new entries. The sender then sends heartbeats less often.
  reserveExhausted @20 :Bool;
  # True if the sender's disk has no room even for entries that free space.
  outdated @24 :Bool;
  # True if the sender has been out of touch, and starts no work of its own until it has caught up.
  timeMillis @25 :Int64;
  # A time that the sender's clock has reached, in milliseconds since 1970. The two vectors cover
  # all requests that the sender has executed before this time.
  horizons @26 :List(Horizon);
  directoryId @27 :UInt64;  # The id of the sender's data directory. See former_member_mark.hpp.
  snapshotTicket @28 :UInt64;
  # Not 0 while the sender's own snapshot is due or in progress. The lowest ticket has the turn.
  groupHasServed @29 :Bool;
  # True if the sender's directory proves that the partition has served, even if it is incomplete.

  struct Horizon {
    # Which renewals of another replica the sender may lack. See crdt::peer_horizon.
    node @0 :UInt64;
    synchronizedMillis @1 :Int64;
    sharedUntilMillis @2 :Int64;
  }
}

struct EntryBatches {        # Carries entries that the receiver lacks.
  batches @0 :List(Data);    # Entry batches, encoded as in the sender's log.
  ackRequested @1 :Bool;
  # True if clients are waiting for the entries to become durable at the receiver. The receiver
  # should acknowledge without delay.
  freesSpace @2 :Bool;
  # True if the last batch only deletes records. A replica with a full disk keeps reserve space for
  # such a batch.
  incarnation @3 :UInt64;    # The sender's SyncStatus.incarnation.
}
