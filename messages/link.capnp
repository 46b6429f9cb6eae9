@0xe2b87a14c6d93f05;
# Messages of the link layer between nodes: connection handshake, cluster id discovery and failure
# detection.

using Crashes = import "crash.capnp";
using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::message");

struct Hello {               # The first frame that each side sends on a connection.
  version @0 :UInt32;
  cluster @1 :Text;
  node @2 :Text;             # Name of the sending node.
  expectedNode @3 :Text;
  # Name of the node that the connecting side wants to reach. Empty when the accepting side sends
  # the Hello.
  incarnation @4 :UInt64;    # Changes with each start of the sending node.
  clusterId @5 :UInt64;      # Distinguishes clusters of the same name. 0 if not known yet.
  address @6 :Text;  # The sender's address according to the sender's configuration file. Required.
  viewVersion @7 :UInt64;    # The version of the sender's committed cluster view, or 0.
  wantsAddresses @8 :Bool;   # Asks whichever node listens for PeerAddresses instead of a link.
  restrictsClients @9 :Bool; # True if the sender's anonymous clients lack the role `operate`.
  directoryId @10 :UInt64;   # See cluster_identity::directory_id().
}

struct HelloRejected {  # Rejects a handshake. The sender closes the connection after this frame.
  reason @0 :Text;
  foreignCluster @1 :Bool;
  # True if the two nodes appear to belong to different clusters of the same name.
  clusterId @2 :UInt64;      # The sender's cluster id, or 0.
  removedByView @3 :UInt64;  # See excluding_version() in runtime/node/cluster/former_member_mark.hpp.
  outdatedDirectory @4 :Bool;  # True if that view excludes only the receiver's data directory.
}

struct PeerAddresses {  # The addresses at which the sender and its peers probably listen.
  nodes @0 :List(Node);

  struct Node {
    name @0 :Text;
    address @1 :Text;
  }
}

struct ClusterIdQuery {  # Sent to all other nodes by a node that does not know its cluster id.
  round @0 :UInt64;          # Echoed in ClusterIdReply.
}

struct ClusterIdReply {
  round @0 :UInt64;
  id @1 :UInt64;  # The cluster id, or 0 if the replying node does not know the id either.
}

struct Heartbeat {
  sequence @0 :UInt64;
  incarnation @1 :UInt64;
  wallMillis @2 :Int64;      # The sender's wall clock time.
  memory @3 :Memory;         # Absent if the sender has no memory limit.
  viewVersion @4 :UInt64;    # The version of the sender's committed cluster view, or 0.
  diskRoom @5 :Int64 = 0x1000000000000000;  # See disk_usage::room().
  unheard @6 :List(UInt64);  # The nodes whose heartbeats the sender does not receive.
  unheardBy @7 :List(UInt64);  # The nodes whose heartbeats list the sender in `unheard`.
  times @8 :Times;
  addresses @9 :List(AddressReport);  # The services whose addresses the sender is not fit to hold.
  backlogs @10 :List(BacklogReport);  # Absent unless the sender knows of a full backlog on any node.
  isRestarting @11 :Bool;    # The sender is stopping, or has not caught up since its start.
  build @12 :UInt64;         # For this field and the next, see runtime/node/key_checks.hpp.
  areKeysSettled @13 :Bool;

  struct BacklogReport {
    # See runtime/node/cluster/backlog_table.hpp.
    service @0 :Text;
    isFull @1 :Bool;
    fedServices @2 :List(Text);
    fullEntities @3 :List(Data);
  }

  struct AddressReport {
    # See runtime/node/cluster/address_table.hpp.
    service @0 :Text;
    fitness @1 :UInt8;
    reason @2 :Text;
  }

  struct Times {
    # See actors/heartbeat/speed_monitor.hpp. All values are microseconds.
    sent @0 :UInt32;         # The sender's monotonic clock, which wraps around.
    echo @1 :UInt32;         # The receiver's last `sent` plus the time since its arrival, or 0.
    ownDelay @2 :UInt32;     # The delay of a frame that the sender's load can explain.
    syncLow @3 :UInt32;      # This field and the following ones are the sender's node_times.
    syncHigh @4 :UInt32;
    jitterLow @5 :UInt32;
    jitterHigh @6 :UInt32;
    roundTripLow @7 :UInt32;
    roundTripHigh @8 :UInt32;
  }

  struct Memory {
    # See memory_report in runtime/node/limits/memory_limit.hpp.
    limitBytes @0 :UInt64;
    roomBytes @1 :Int64;
    recordBytes @2 :UInt64;
    keyBytes @3 :UInt64;
    keyShareBytes @4 :UInt64 = 0xffffffffffffffff;  # An older node reports no share.
    largestKeyUser @5 :UInt32;
    largestUserKeyBytes @6 :UInt64;
  }
}

struct BusyHeartbeat {
  # A heartbeat datagram that bypasses the event loops, so that peers can distinguish a busy node
  # from a dead node. See runtime/live/net/datagrams/live_busy_heartbeat.hpp.
  incarnation @0 :UInt64;
  busyMillis @1 :UInt32;
  # How long the sender's event loop has been running the current task. 0 if no task is running.
  work @2 :Crashes.Work;     # Set if a single handler keeps the event loop busy.
  workMillis @3 :UInt32;     # For how long that handler has run.
  crash @4 :Crashes.Crash;   # Set if the sender's process is about to end in a handler.
  confirmedCrash @5 :UInt64; # The Crash.incarnation that the receiver has last announced, or 0.
}

struct Leave {
  # Announces a graceful shutdown, so that peers need not wait for the heartbeat timeout.
  incarnation @0 :UInt64;
}
