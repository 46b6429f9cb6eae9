@0xd4a6b0f2957c31e8;
# The message by which nodes share the results of their health checks.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::message");

struct HealthReport {
  # The state of all health check targets as the sender sees them. Sent periodically.
  incarnation @0 :UInt64;    # Incarnation of the sending node.
  sequence @1 :UInt64;       # Increases with each report of one incarnation.
  targets @2 :List(Target);
  serial @3 :UInt32;         # Serial number of the DNS zone that the sender serves.

  struct Target {
    name @0 :Text;
    state @1 :State;
  }
  enum State {
    unknown @0;
    up @1;
    down @2;
  }
}
