@0x9b1d6ef2a0c47358;
# The output of `status --json`, and the HTTP messages of the `lead` command.

using Cxx = import "/capnp/c++.capnp";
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
