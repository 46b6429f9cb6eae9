@0x9d27c1e05bb84f36;
# Leaderless replication: what the owners of a partition tell the seats of all nodes. What owners have, and their
# entries, travel as in leader_leader.capnp.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::message");

struct WatchReplica {          # to an owner: say OwnerState now. It also says so whenever that changes
  reconnected @0 :Bool;             # the sender had not heard it for a while: another owner may have executed requests meanwhile
  mayHaveExecuted @1 :Bool;         # the sender itself may have
  switchedAway @2 :Bool;           # the sender's clients ask another owner now, also for what they had asked of this one
}

struct ReplicaAvailability {
  readiness @0 :Readiness;
  placementHash @1 :UInt64;          # stands for the table of owners that it goes by: who has another one asks it nothing
  stopped @2 :Bool;            # its seat is gone, though its node may live: it answers no questions either
  isReply @3 :Bool;          # a WatchOwner of the receiver's

  enum Readiness {
    unavailable @0;                 # it takes no requests: it starts, catches up or stops
    rejecting @1;              # it lives, and can only say why it executes nothing
    ready @2;
  }
}
