@0x9d27c1e05bb84f36;
# Messages by which the nodes find the replicas of a multi-writer partition that accept requests.
# The replicas exchange version vectors and entries with the messages of multi_writer.capnp.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::message");

struct WatchReplica {
  # Asks a node to send ReplicaAvailability now and after every change.
}

struct ReplicaAvailability {
  # Reports the state of the sender's local replica. Sent to the other replicas, and to the nodes
  # that have sent WatchReplica.
  readiness @0 :Readiness;
  assignmentVersion @1 :UInt64;  # The version of the assignment that the sender follows.
  incarnation @2 :UInt64;
  # The replica's SyncStatus.incarnation. 0 if the replica has stopped, has not opened its log yet,
  # or does not exist.
  isReply @3 :Bool;          # True if this message replies to the receiver's WatchReplica.

  enum Readiness {
    unavailable @0;          # The replica is starting, joining, retiring or stopping.
    degraded @1;
    # The replica accepts requests, but is far behind, has a full disk, or reaches too few replicas
    # for the service's default R and W.
    ready @2;
  }
}
