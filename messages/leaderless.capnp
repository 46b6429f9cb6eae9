@0x9d27c1e05bb84f36;
# Messages of leaderless replication by which the replicas of a partition report their availability
# to all nodes. Version vectors and entries are exchanged with the messages of leader_leader.capnp.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::message");

struct WatchReplica {
  # Asks a replica to send ReplicaAvailability now. The replica also sends that message whenever its
  # availability changes.
  reconnected @0 :Bool;
  # True if the sender had lost contact with the receiver. Another replica may have executed
  # requests in the meantime.
  mayHaveExecuted @1 :Bool;
  # True if the sender itself may have executed requests while contact was lost.
  switchedAway @2 :Bool;
  # True if the sender's clients have switched to another replica, including for the requests that
  # they had already sent to the receiver.
}

struct ReplicaAvailability {
  readiness @0 :Readiness;
  placementHash @1 :UInt64;
  # Hash of the placement (the assignment of partitions to replicas) that the sender uses. A node
  # with a different placement sends no requests to this replica.
  stopped @2 :Bool;
  # True if the replica has stopped, although its node may still be running. A stopped replica does
  # not reply to read quorum rounds either.
  isReply @3 :Bool;          # True if this message replies to the receiver's WatchReplica.

  enum Readiness {
    unavailable @0;
    # The replica accepts no requests, because the replica is starting, catching up or stopping.
    rejecting @1;              # The replica is running, but can only reject requests with a reason.
    ready @2;
  }
}
