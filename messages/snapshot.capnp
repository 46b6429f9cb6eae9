@0xd4a7c3e19b5f8062;
# The snapshot transfer between replicas, which all replication patterns use, and the request that
# restores a backup. runtime/storage/snapshot/snapshot_format.hpp describes the transferred bytes.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::message");

struct SnapshotChunk {
  # One chunk of a snapshot, as in Raft's InstallSnapshot (thesis, 5.1). A chunk without bytes is a
  # probe, which queries the receiver's current offset. Its `offset` is the end of the sent bytes.
  index @0 :UInt64;       # The index of the last Raft entry that the snapshot covers.
  entryEpoch @1 :UInt64;  # The epoch of the entry at `index`.
  salt @2 :UInt64;        # A random id that distinguishes snapshots with the same index.
  totalBytes @3 :UInt64;  # The size of the snapshot, or 0 while the sender is still producing it.
  offset @4 :UInt64;
  bytes @5 :Data;
  checksum @6 :UInt64;    # XXH3 of `bytes`, seeded with the salt and the offset.
  witness @7 :Bool;       # True if the receiver is a witness, so the snapshot has no records.
  isWaiting @8 :Bool;     # In a probe: the sender has the next chunk, but waits for its rate limit.
  attempt @9 :UInt32;     # How often the sender has gone back after a gap.
}

struct SnapshotReply {
  index @0 :UInt64;
  salt @1 :UInt64;
  offset @2 :UInt64;
  # The number of bytes that the receiver has written.
  finished @3 :Bool;
  # True if the receiver has installed the snapshot or does not need the snapshot.
  corrupted @4 :Bool;     # True if the complete snapshot failed verification.
  hasGap @5 :Bool;        # True if the receiver lacks bytes before the chunk that it answers.
  attempt @6 :UInt32;     # The attempt of the chunk that arrived last.
}

struct SnapshotRequest {
  # Asks a multi-writer replica to start or continue a snapshot transfer to the sender. A Raft
  # leader needs no such request, because the leader knows which followers need a snapshot.
  appliedVector @0 :Data;  # The version vector of the entries that the sender has applied.
}

struct SavedKey {
  # An idempotency key in a backup.
  key @0 :UInt64;            # See scoped_idempotency_key().
  fingerprint @1 :UInt64;    # See request_fingerprint().
  reply @2 :Data;            # See kept_reply().
  expiresMillis @3 :Int64;
  temporarySeconds @4 :UInt16;  # See Request.temporaryKeySeconds.
  lacksTopBit @5 :Bool;      # Leader-follower replication keeps only 63 bits of `key`.
}

struct SavedKeys {
  keys @0 :List(SavedKey);
}

struct ImportRecords {
  # A built-in request of every service: one step of a restore or a freeze in one partition. See
  # runtime/service/import_records.hpp.
  partition @0 :UInt32;
  attemptId @1 :UInt64;      # Identifies one run of the command `restore`.
  backupId @2 :UInt64;
  union {
    inspect @3 :Void;        # Returns the state of the partition.
    begin @4 :Void;          # Stores the marker. Rejected if the partition is occupied.
    write @5 :Data;          # Stores records in the encoding of encode_record().
    seal @6 :Void;           # Declares that all partitions have all their records.
    finish @7 :Void;         # Erases the marker.
    freeze @8 :Void;         # Stores the marker of a frozen partition.
    unfreeze @9 :Void;       # Erases that marker.
    rememberKey @10 :SavedKey;  # Changes no record. The replicas keep this key in place of the request's.
  }

  enum State {
    empty @0;
    occupied @1;             # The partition has records and no marker, or is frozen.
    loading @2;
    loaded @3;
  }

  struct Reply {
    state @0 :State;
    backupId @1 :UInt64;     # The backup that the marker names.
  }
}
