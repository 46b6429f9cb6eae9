@0xd4a7c3e19b5f8062;
# The snapshot transfer between replicas, which all replication patterns use, and the request that
# imports a snapshot. runtime/storage/snapshot/snapshot_format.hpp describes the transferred bytes.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::message");

struct SnapshotChunk {
  # One chunk of a snapshot, as in Raft's InstallSnapshot (thesis, 5.1). A chunk without bytes is a
  # probe, which queries the receiver's current offset.
  index @0 :UInt64;       # The index of the last Raft entry that the snapshot covers.
  entryEpoch @1 :UInt64;  # The epoch of the entry at `index`.
  salt @2 :UInt64;        # A random id that distinguishes snapshots with the same index.
  totalBytes @3 :UInt64;  # The size of the snapshot, or 0 while the sender is still producing it.
  offset @4 :UInt64;
  bytes @5 :Data;
  checksum @6 :UInt64;    # XXH3 of `bytes`, seeded with the salt and the offset.
  witness @7 :Bool;       # True if the receiver is a witness, so the snapshot has no records.
}

struct SnapshotReply {
  index @0 :UInt64;
  salt @1 :UInt64;
  offset @2 :UInt64;
  # The number of bytes that the receiver has written. The next chunk starts here.
  finished @3 :Bool;
  # True if the receiver has installed the snapshot or does not need the snapshot.
  corrupted @4 :Bool;     # True if the complete snapshot failed verification.
}

struct SnapshotRequest {
  # Asks a multi-writer replica to start or continue a snapshot transfer to the sender. A Raft
  # leader needs no such request, because the leader knows which followers need a snapshot.
  appliedVector @0 :Data;  # The version vector of the entries that the sender has applied.
}

struct ImportRecords {
  # A built-in request of every service, which writes one part of an imported snapshot.
  clear @0 :Bool;          # If true, all existing records are erased first.
  records @1 :List(Record);

  struct Record {
    key @0 :Data;
    value @1 :Data;
    erased @2 :Bool;
  }

  struct Reply {}
}
