@0xe3a95c1d7b208f64;
# Messages between routers and their backends (the workers that receive the routed requests), for
# active health checks and draining. Requests and replies use request.capnp, with one session per
# router and backend.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::message");

struct HealthCheck {
  # Sent by a router to a backend. Also informs the backend that the router is alive.
  nonce @0 :UInt64;
  session @1 :UInt64;        # The session in which the router numbers its requests.
}

struct HealthReply {
  nonce @0 :UInt64;
  sessionKnown @1 :Bool;     # If false, the router must open a new session before sending requests.
  draining @2 :Bool;
}

struct Draining {
  # Sent by a backend whose node is shutting down. Routers must send no new requests to the backend.
}

struct DrainAck {
  # Sent by a router to confirm that no further request to the draining backend follows.
}
