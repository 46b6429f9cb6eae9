@0xe0b7c1d25f9a4836;
# Messages for membership changes of a Raft group; see docs/operate/scaling.md.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::message");

enum ConfChangeAction {
  add @0;                    # Adds the node as a learner.
  promote @1;                # Promotes a learner to a voter or a witness.
  remove @2;
}

struct ConfChangeRequest {
  # Requests a membership change. May be sent to any replica; followers forward the request to the
  # leader.
  nonce @0 :UInt64;          # Echoed in the reply.
  action @1 :ConfChangeAction;
  node @2 :Text;             # The name of the node to add, promote or remove.
  address @3 :Text;
  # For `add`: the address for links between nodes. The address in the cluster view takes
  # precedence.
  witness @4 :Bool;          # For `add`: true if the node will become a witness.
}

struct ConfChangeReply {
  nonce @0 :UInt64;
  outcome @1 :Outcome;
  text @2 :Text;             # Human-readable result or rejection reason.

  enum Outcome {
    done @0;                 # The change is committed.
    rejected @1;              # The change was not made.
    retryLater @2;  # This request did not make the change, and the client should retry.
  }
}
