@0xc7a4e1905b3df862;
# The small JSON bodies that all paths of the HTTP API share. See make_json() in runtime/core/json/json.hpp.

using Cxx = import "/capnp/c++.capnp";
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
