@0xc7a4e1905b3df862;
# The JSON bodies that all paths of the HTTP API share, or that the C++ client reads. See make_json() in runtime/core/json/json.hpp.

using Cxx = import "/capnp/c++.capnp";
using Json = import "/capnp/compat/json.capnp";
$Cxx.namespace("understudy::message");

annotation embedded @0xd41f7b62c90a85e3 (field) :Void;
# Marks a Text field that holds JSON, such as an application's message. The encoder writes the text
# as it is, and the decoder skips the field.

struct HttpError {           # The request is invalid, or the node is not ready.
  error @0 :Text;
}

struct MissingEntity {       # The response to the read of an entity that has no state.
  error @0 :Text;
  exists @1 :Bool;           # Always false.
}

struct HttpOutcome {         # The outcome of an operator's request, or of a request that has failed.
  outcome @0 :Text;          # done | rejected | unknown | cancelled
  reason @1 :Text;           # A word for programs, such as "overloaded". Absent if done.
  text @2 :Text;             # A sentence for people.
  code @3 :Text;             # A more exact word for programs: rejected::code(), or the node's own.
}

struct HttpStatus {          # The response of a probe, or to a request that the node has only accepted.
  status @0 :Text;           # ok | busy | starting | ready | accepted
  warning @1 :Text;
}

struct ServiceList @0xac6a56279d9c8d12 {  # The response to GET /api/v1/services.
  services @0 :List(Service);
  nodes @1 :List(Node);      # The nodes that have the port of the request, `admin` or `http`.

  struct Service {
    name @0 :Text;
    classId @1 :Text $Json.name("class");  # Only for a plain actor.
    replication @2 :Text;
    requests @3 :List(Text);
    entities @4 :List(Entity);
    # True if requests with the default levels may alternate between the nodes without a weaker
    # guarantee than one node gives.
    anyNode @5 :Bool $Json.name("any_node");
    onEachNode @6 :Bool $Json.name("on_each_node");  # True for a plain actor on each node.
  }

  struct Entity {
    name @0 :Text;
    classId @1 :Text $Json.name("class");
    publicState @2 :Bool $Json.name("public_state");
    requests @3 :List(Text);
    readOnly @4 :List(Text) $Json.name("read_only");
  }

  struct Node {
    identity @0 :Text;       # CLUSTER/NODE
    admin @1 :Text;
    certificateName @2 :Text $Json.name("certificate_name");
  }
}

struct AcceptedRequest @0x89c240d6ce4220c9 {  # The response with status 202 to a request that an entity keeps open.
  outcome @0 :Text = "";     # Always "accepted". A default makes a field required in OpenAPI.
  id @1 :Text = "";
}
