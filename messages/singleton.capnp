@0xa9d3c70e5b1f4826;
# Messages of cluster singletons (actors with one instance per cluster), exchanged between the proxy
# on each node and the manager on the node that runs the instance. The envelope of each message
# carries the epoch of the instance in question.

using Cxx = import "/capnp/c++.capnp";
using Request = import "request.capnp";
$Cxx.namespace("understudy::message");

struct SingletonLocation {
  # Announces the singleton instance. The manager sends this message to every proxy after each
  # change, and periodically.
  instance @0 :UInt64;         # Identifies one start of the singleton instance.
  live @1 :Bool;               # False if the instance has stopped.
}

struct SingletonRequest {      # Sent by a proxy to the manager, and resent until a reply arrives.
  instance @0 :UInt64;
  origin @1 :UInt64;           # Identifies one start of the sending proxy.
  sequence @2 :UInt64;         # The proxy's sequence number for this request.
  firstOpen @3 :UInt64;        # Lowest sequence number for which the proxy still awaits an outcome.
  type @4 :UInt64;             # Cap'n Proto type id of the body.
  body @5 :AnyPointer;
}

enum SingletonOutcome {
  done @0;
  rejected @1;                 # The instance rejected the request without executing the request.
  unknown @2;  # An instance started executing the request, but stopped before replying.
  notAccepted @3;
  # This instance has not executed the request and never will. Retry with another instance.
}

struct SingletonReply {
  instance @0 :UInt64;
  origin @1 :UInt64;
  sequence @2 :UInt64;
  outcome @3 :SingletonOutcome;
  reason @4 :Request.Reason;
  text @5 :Text;
  body @6 :Data;               # See Request.Reply.body.
}
