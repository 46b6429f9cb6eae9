@0xe2b87a14c6d93f05;
# Between nodes: who is there, and that it lives.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::message");

struct Hello {               # the first frame on a connection, both ways
  version @0 :UInt32;
  cluster @1 :Text;
  node @2 :Text;             # who speaks
  expectedNode @3 :Text;          # whom the dialling side wants to reach; empty from the accepting side
  incarnation @4 :UInt64;    # new at each start of the node
  clusterId @5 :UInt64;      # tells clusters of the same name apart; 0: not known yet
  address @6 :Text;          # the sender's address in the sender's configuration file; required
}

struct HelloRejected {             # the last frame before the other side closes
  reason @0 :Text;
  foreignCluster @1 :Bool;         # the two nodes seem to belong to different clusters of the same name
}

struct ClusterIdQuery {        # to every other node, from one that does not know its cluster's id
  round @0 :UInt64;          # echoed
}

struct ClusterIdReply {
  round @0 :UInt64;
  id @1 :UInt64;             # 0: this node does not know it either
}

struct Heartbeat {
  sequence @0 :UInt64;
  incarnation @1 :UInt64;
  wallMillis @2 :Int64;      # what the sender's wall clock shows
}

struct BusyHeartbeat {               # a datagram, past the loops; see runtime/net/datagrams/live_busy_heartbeat.hpp
  incarnation @0 :UInt64;
  busyMillis @1 :UInt32;     # so long the sender's loop has been at one piece of work; 0: it is at none
}

struct Leave {             # the node stops on purpose: do not wait for its heartbeats
  incarnation @0 :UInt64;
}
