@0xe5b2c9d47a13f068;
# Backup and restore: the requests of the commands to a node's backup agent, and the blocks of a
# backup file. See docs/internals/backup.md.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::message");

struct BackupRequest {
  attemptId @0 :UInt64;      # A random number that identifies one run of a command.
  step @1 :Step;
  partitions @2 :List(Partition);
  backupId @3 :UInt64;       # begin and finish: the id of the backup that is restored.
  offset @4 :UInt64;
  # read: the number of earlier reads. write: the position of `bytes` in the encoded records.
  totalBytes @5 :UInt64;     # write: the size of the encoded records.
  bytes @6 :Data;            # write: the next part of the encoded records.
  # writeKeys: a serialized SavedKeys. hold: the names of the held work.
  sinceMillis @7 :Int64;     # hold: the backup's heldSinceMillis. extendLimits: the start of the hold.
  epochMin @8 :UInt64;       # hold: the backup's epochMin.
  keepsExpiredKeys @9 :Bool; # writeKeys

  enum Step {
    describe @0;             # Returns the node's replicated services.
    open @1;                 # Reserves the node for this attempt.
    close @2;                # Releases the reservation and the pinned snapshots.
    read @3;                 # Returns the next records of the pinned snapshots.
    # The following steps apply to each element of `partitions`.
    locate @4;               # Returns a position that covers the acknowledged writes.
    catchUp @5;              # Waits until the local replica has reached the position.
    pin @6;                  # Like catchUp, and then pins a snapshot of the local replica.
    pause @7;                # Stops the delivery of messages to the partition, for a limited time.
    resume @8;               # Ends the pause, and fails if the pause has ended earlier.
    inspect @9;              # This step and the following ones are those of ImportRecords.
    begin @10;
    write @11;
    seal @12;
    finish @13;
    freeze @14;
    unfreeze @15;
    # The following steps apply to the whole node.
    describeSchemas @16;     # Returns BackupReply.schemas.
    adoptSchemas @17;        # Commits a catalog_update, which arrives in parts like a write.
    hold @18;                # This step and the next three change the cluster view's hold.
    release @19;
    freezeWork @20;
    unfreezeWork @21;
    findSingleton @22;       # Returns the name of a singleton that runs on this node, if any.
    # The following steps apply to each element of `partitions` again.
    extendLimits @23;        # The value of a result is not empty if the step must be repeated.
    writeKeys @24;
    pinKeys @25;             # Pins only the idempotency keys, and returns the replica's position.
  }

  struct Partition {
    service @0 :Text;
    index @1 :UInt32;
    position @2 :Data;       # catchUp and pin: see replica_position.
  }
}

struct BackupReply {
  error @0 :Text;            # Set if the whole request has failed.
  services @1 :List(Service);       # describe
  writeBytesMax @2 :UInt64;  # describe: the preferred size of the records of one write.
  results @3 :List(Result);  # One element for each element of BackupRequest.partitions.
  records @4 :List(BackupRecords);  # read: each snapshot yields at least one element.
  isComplete @5 :Bool;       # read: true if all pinned snapshots have been read.
  restMillis @6 :UInt16;     # read: how long the command should wait before the next read.
  schemas @7 :Schemas;       # describeSchemas
  hold @8 :Hold;             # describe, and the steps of a hold. Missing in version 0.1.0.
  singleton @9 :Text;        # findSingleton

  struct Hold {
    programWork @0 :Text;    # Names what a restore must hold in the node's program. May be empty.
    isCopy @1 :Bool;         # This field and the next three are those of the view's work_hold.
    version @2 :UInt64;
    work @3 :Text;
    sinceMillis @4 :Int64;
    unusedEpoch @5 :UInt64;  # Is above all epochs of the cluster's singletons.
  }

  struct Schemas {
    viewVersion @0 :UInt64;  # 0 while the node has no committed cluster view.
    catalog @1 :Data;        # The schema catalog of that view.
    versions @2 :Data;       # A catalog with the node's pending versions, and last its program.
    acceptedChange @3 :Text; # The node's `--accept-schema-change`.
  }

  struct Service {
    name @0 :Text;
    partitions @1 :UInt32;
    isMultiWriter @2 :Bool;
    hasEntities @3 :Bool;
    localPartitions @4 :List(UInt32);  # The partitions that the cluster view assigns to this node.
    replicas @5 :UInt32;     # The number of replicas of each partition (N).
    writeQuorum @6 :UInt32;  # The number of replicas that acknowledge a write (W).
    localVersions @7 :List(UInt64);    # The assignment version of each element of localPartitions.
    retiringPartitions @8 :List(UInt32);  # The partitions that are moving away from this node.
  }

  struct Result {
    error @0 :Text;          # Set if the step has failed in this partition.
    isTemporary @1 :Bool;    # True if the step may succeed when it is repeated.
    value @2 :Data;          # locate: a position. inspect: a serialized ImportRecords.Reply.
    isFrozen @3 :Bool;       # True if the step has failed because the partition is frozen.
  }
}

struct BackupRecords {
  service @0 :Text;
  partition @1 :UInt32;
  encoded @2 :Data;          # Records in the encoding of encode_record().
  keys @3 :Data;             # A serialized SavedKeys, or empty.
  keyWithSiblings @4 :Data;  # read: a record of which the snapshot has only the newest version.
}

struct BackupBlock {
  # A backup file has one manifest, any number of record blocks, and one summary.
  union {
    manifest :group {
      backupId @0 :UInt64;
      cluster @1 :Text;
      createdMillis @2 :Int64;  # The start of the backup, in milliseconds since the Unix epoch.
      services @3 :List(Service);
      warnings @4 :List(Text);  # Why the backup may lack writes or messages.
      isFrozen @7 :Bool;        # True if the backup has frozen its cluster.
      schemas @8 :Data;         # The schema catalog of the services. May be missing.
      heldSinceMillis @9 :Int64;  # Unless 0, the cluster was itself a restored copy on hold.
      epochMin @10 :UInt64;     # Is above all epochs of the cluster's singletons, or 0.
    }
    records @5 :BackupRecords;
    summary :group {
      recordCount @6 :UInt64;
    }
  }

  struct Service {
    name @0 :Text;
    partitions @1 :UInt32;
  }
}
