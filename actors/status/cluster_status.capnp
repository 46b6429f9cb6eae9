@0x9b1d6ef2a0c47358;
# The output of `status --json`, and the HTTP messages of the commands `nodes`, `lead` and
# `dead-letters`.

using Cxx = import "/capnp/c++.capnp";
using Json = import "/capnp/compat/json.capnp";
using NodeStatus = import "/messages/status.capnp".NodeStatus;
$Cxx.namespace("understudy::message");

struct ClusterStatus {
  cluster @0 :Text;
  nodes @1 :List(Node);

  struct Node {
    node @0 :Text;
    reachable @1 :Bool;
    error @2 :Text;          # The reason why the node is unreachable.
    status @3 :NodeStatus;   # The node's response to GET /api/v1/status.
    foreign @4 :Bool;       # True if the node belongs to another cluster with the same name.
  }
}

struct LeaderTransferRequest {        # The body of POST /api/v1/leaders/SERVICE.
  node @0 :Text;             # The name of the node that should become the leader.
}

struct LeaderTransferReply {        # The response to a LeaderTransferRequest.
  outcome @0 :Text;          # done | rejected | unknown
  reason @1 :Text;
  text @2 :Text;             # A human-readable description of the outcome.
}

struct MembersChangeReply {
  # The fields of POST /api/v1/services/SERVICE/members that the command line prints.
  text @0 :Text;             # A human-readable description of the outcome.
  error @1 :Text;            # Set instead of `text` if the request is invalid.
}

struct DeadLetterList {
  # The fields of GET /api/v1/dead-letters/SERVICE that the command line prints.
  total @0 :UInt64;
  deadLetters @1 :List(Letter) $Json.name("dead_letters");
  cursor @2 :Text;           # Selects the next page. Not set on the last page.

  struct Letter {
    id @0 :Text;
    kind @1 :Text;
    from @2 :Text;
    to @3 :Text;
    type @4 :Text;
    failure @5 :Text;
    crashed @6 :Bool;
  }
}

struct ViewDescription {     # The response to GET /api/v1/view, as a Cap'n Proto message.
  cluster @0 :Text;
  clusterId @1 :UInt64;      # 0 until the node has learned the id.
  node @2 :Text;
  view @3 :Data;             # The node's view as encoded by encode_view(), without the join tokens.
}

struct NodeList {            # The response to GET /api/v1/nodes, and the output of `nodes --json`.
  cluster @0 :Text;
  node @1 :Text;             # The node whose view the list shows.
  viewVersion @2 :UInt64 $Json.name("view_version");
  controller @3 :Text;       # Empty if no controller is known.
  pauseReason @4 :Text $Json.name("pause_reason");  # Why necessary moves wait, or empty.
  nodes @5 :List(Node);
  moves @6 :List(Move);
  notes @7 :List(Text);

  struct Node {
    name @0 :Text;
    state @1 :Text;          # up | silent | unreachable
    membership @2 :Text;     # active | draining | drained | leaving
    zone @3 :Text;
    host @4 :Text;
    weight @5 :UInt32;
    address @6 :Text;
    admin @7 :Text;
    replicas @8 :UInt32;     # The partitions of services that the node stores, receives or hands over.
    leaders @9 :UInt32;      # The leader-follower partitions that the node leads.
    inMetadataGroup @10 :Bool $Json.name("in_metadata_group");
    rebuildInMillis @11 :Int64 $Json.name("rebuild_in_ms");
    # The time until the replicas of an unreachable node are rebuilt on other nodes, or else -1.
  }

  struct Move {
    group @0 :Text;          # A service, a singleton, a group of addresses, or "_metadata".
    partition @1 :UInt32;
    from @2 :Text;           # Empty if the move only adds a replica.
    to @3 :Text;             # Empty if the move only removes a replica.
    step @4 :Text;           # copying | switching | handing over
    percent @5 :UInt8;       # The share of the data that has been copied.
    waitsFor @6 :Text $Json.name("waits_for");
  }
}

struct NodeCommandReply {    # The response to POST /api/v1/nodes/NAME/ACTION.
  outcome @0 :Text;          # done | rejected | unknown
  reason @1 :Text;
  text @2 :Text;
  viewVersion @3 :UInt64 $Json.name("view_version");  # The first view that reflects the command.
}
