@0xa8f2d6c41e7b9530;
# The bodies of the HTTP API, apart from the status (actors/admin/status/cluster_status.capnp) and those
# of messages/http.capnp. The JSON keys are given by $Json.name.

using Cxx = import "/capnp/c++.capnp";
using Json = import "/capnp/compat/json.capnp";
using Http = import "/messages/http.capnp";
using Loss = import "/messages/loss.capnp".Loss;
$Cxx.namespace("understudy::message");

struct LeaderTransferRequest {  # The body of POST /api/v1/leaders/SERVICE.
  node @0 :Text;             # The name of the node that should become the leader.
}

struct RecoveryRequest {     # The body of POST /api/v1/nodes/recover.
  lost @0 :List(Text);       # The machines that will not return.
  plan @1 :Text;             # The recovery_plan::id() of the plan that the operator has confirmed.
}

struct TokenRequest {        # The body of POST /api/v1/tokens.
  validSeconds @0 :Int64 = 86400 $Json.name("valid_seconds");
  replaces @1 :Text;         # The node that the token may replace, or empty.
  authority @2 :Text;        # The result of create_cluster_authority(), or empty.
  uses @3 :UInt32 = 1;       # The number of nodes that the token admits.
  hosts @4 :List(Text);      # Further hosts for the certificates of these nodes.
}

struct TokenList {           # The response to GET /api/v1/tokens: the tokens that still admit a node.
  tokens @0 :List(Token);

  struct Token {
    id @0 :Text;
    creator @1 :Text;
    expiresAt @2 :Text $Json.name("expires_at");
    usesLeft @3 :UInt32 $Json.name("uses_left");
    replaces @4 :Text;
    hosts @5 :List(Text);
  }
}

struct NodeKeys {            # The response to GET /api/v1/node-keys: hashes of public keys.
  revoked @0 :List(Text);
  pinned @1 :List(Text);     # The keys of the nodes that have joined with a token.
}

struct SharedText {          # For GET and POST of /api/v1/settings and /api/v1/users.
  text @0 :Text;             # TOML.
  version @1 :UInt64;        # In a POST, the version that `text` replaces.
  behind @2 :List(Text);     # In a reply, the nodes that may lack the settings' last change of access.
}

struct TokenReply {
  token @0 :Text;
}

struct NodeCommandReply {    # The response to POST /api/v1/nodes/NAME/ACTION, unless that has failed.
  outcome @0 :Text;          # Always "done".
  text @1 :Text;
  viewVersion @2 :UInt64 $Json.name("view_version");  # The first view that reflects the command.
  behind @3 :List(Text);     # After a revocation or a SharedText: the nodes that lack that view after 2 s.
}

struct ViewDescription {     # The response to GET /api/v1/view, as a Cap'n Proto message.
  cluster @0 :Text;
  clusterId @1 :UInt64;      # 0 until the node has learned the id.
  node @2 :Text;
  view @3 :Data;             # The node's view as encoded by encode_view(), without the join tokens.
  hasMajority @4 :Bool = true;  # The node is linked to a majority of the metadata group. 0.1.0 does not say.
}

struct LossList {            # The output of `losses --json`.
  losses @0 :List(Entry);
  writeConflicts @1 :List(Conflict) $Json.name("write_conflicts");
  dropped @2 :UInt64;
  unreadableBytes @3 :UInt64 $Json.name("unreadable_bytes");

  struct Entry {
    state @0 :Text;
    copy @1 :Bool;
    request :group {
      type @2 :Text;
      body @3 :Text $Http.embedded;
    }
    keys @4 :List(Text);
    loss @5 :Loss;           # Without the body.
  }

  struct Conflict {
    service @0 :Text;
    key @1 :Text;
    conflicts @2 :UInt64;
    unresolved @3 :Bool;
  }
}
