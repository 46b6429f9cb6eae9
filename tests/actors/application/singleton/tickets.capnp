@0x9c4f1b7de2a05863;
# Requests and replies of the ticket desk that the singleton tests use.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::test");

struct Take {              # Requests the next ticket.
  request @0 :UInt64;      # Identifies the request to the test.
}

struct TakeLater {         # Like Take, but the desk replies after `afterMillis`.
  request @0 :UInt64;
  afterMillis @1 :UInt32;
  luggage @2 :Data;        # Only makes the request large.
}

struct Ticket {
  request @0 :UInt64;
  number @1 :UInt64;       # The number of tickets that this instance has issued.
  node @2 :Text;
  epoch @3 :UInt64;
}

struct Hold {              # A request that stays open until the actor stops.
  rejectionBytes @0 :UInt32;
}

struct Decline {           # A request that the handler always rejects.
}

struct Crash {             # A request whose handler throws, which crashes the instance.
}
