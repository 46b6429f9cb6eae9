@0x9d27c1e05bb84f36;
# Messages between the coordinators of a leaderless partition. The coordinators use these messages
# to find the replicas that accept requests. The replicas exchange version vectors and entries with
# the messages of multi_writer.capnp.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::message");

struct WatchReplica {
  # Asks a coordinator to send ReplicaAvailability now. The round trip also measures the latency.
}

struct ReplicaAvailability {
  # Reports the state of the sender's local replica. Sent to all nodes after every change.
  readiness @0 :Readiness;
  placementHash @1 :UInt64;
  # Hash of the placement (the assignment of partitions to replicas) that the sender uses. A node
  # with a different placement sends no requests to this replica.
  incarnation @2 :UInt64;
  # The replica's SyncStatus.incarnation. 0 if the replica has stopped, has not opened its log yet,
  # or does not exist.
  isReply @3 :Bool;          # True if this message replies to the receiver's WatchReplica.

  enum Readiness {
    unavailable @0;          # The replica is starting, catching up or stopping.
    degraded @1;
    # The replica accepts requests, but is far behind, has a full disk, or reaches too few replicas
    # for the service's default R and W.
    ready @2;
  }
}
