@0x9b1d6ef2a0c47358;
# The output of `status --json`, and the HTTP messages of the commands `lead` and `dead-letters`.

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

struct DeadLetterList {
  # The fields of GET /api/v1/dead-letters/SERVICE that the command line prints.
  total @0 :UInt64;
  deadLetters @1 :List(Letter) $Json.name("dead_letters");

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
