@0xf2255e080befe33d;
# The built-in request with which an operator reads and changes the entities and the pending work of
# one partition. See actors/entity/operations/inspection.hpp.

using Cxx = import "/capnp/c++.capnp";
using Entity = import "/messages/entity.capnp";
$Cxx.namespace("understudy::message");

struct OperatorRequest {
  partition @0 :UInt32;
  cursor @1 :Data;           # For listKeys, findWork and retry: the cursor of the previous reply, or empty.
  countMax @2 :UInt32;       # For listKeys, findWork and retry: the maximum number of results.
  union {
    summarize @3 :Void;
    listKeys :group {
      entity @4 :Text;
      prefix @5 :Data;
    }
    findWork @6 :WorkFilter;
    inspect @7 :Entity.EntityAddress;  # Every partition returns its part.
    park @8 :Entity.ParkRule;
    unpark @9 :Entity.ParkRule;
    send :group {
      id @10 :Text;
      entity @11 :Text;
      type @12 :UInt64;
      body @13 :Data;
      ratePerSecond @14 :Float64;      # The limit in this partition.
      union {
        prefix @16 :Data;              # Starts a broadcast to the existing entities with this prefix.
        key @17 :Data;                 # Sends one message at once.
      }
    }
    cancelBroadcast @15 :Text;
    fail :group {                      # See dispatcher::fail_entity().
      entity @18 :Text;
      key @19 :Data;
      reason @20 :Text;
      abandons @21 :Bool;
    }
    retry @22 :Entity.ParkRule;        # Makes the selected effects that have failed due, and returns them.
  }
}

struct WorkFilter {
  union {
    rule @0 :Entity.ParkRule;  # Returns the work that the rule would park, and open requests.
    stuck :group {             # Returns the keys of the entities with old unfinished work.
      entities @1 :Entity.EntityAddress;  # The key is a prefix.
      ageMillis @2 :Int64;
    }
    flows :group {             # Returns the keys of the entities with an unfinished flow.
      entities @3 :Entity.EntityAddress;  # The key is a prefix.
      step @4 :Text;           # If not empty: the stored name of the flow's current step.
      neededStep @5 :Text;     # If not empty: the stored name of a step that was reached and not undone.
    }
  }
}

struct OperatorReply {
  cursor @0 :Data;           # Set if further results may follow.
  keys @1 :List(Data);
  work @2 :List(Work);
  hasExisted @3 :Bool;       # unpark and cancelBroadcast: false if there was nothing to remove.
  nowMillis @4 :Int64;       # The time of the partition.

  # summarize
  totals @5 :List(Total);
  rules @6 :List(Entity.ParkRule);
  broadcasts @7 :List(Broadcast);

  # inspect
  state @8 :Data;            # Set if the entity exists.
  summary @9 :Entity.EntitySummary;
  rows @10 :List(Row);
  cutLists @11 :List(Text);  # The names of the lists that may lack elements.
  awaited @12 :List(Data);   # The StoredMessage of each send whose answer the entity awaits.

  struct Work {
    record @0 :Data;         # A StoredMessage, without a large body.
    deadLetter @1 :Text;     # The id, if the work is a dead letter.
    waitsFor @2 :Text;
  }

  struct Total {
    kind @0 :UInt8;          # A work_kind.
    service @1 :Text;
    receiver @2 :Text;
    type @3 :UInt64;
    count @4 :UInt64;
    oldestMillis @5 :Int64;  # The earliest creation time.
  }

  struct Broadcast {
    id @0 :Text;
    entity @1 :Text;
    type @2 :UInt64;
    sent @3 :UInt64;
    isFinished @4 :Bool;     # True once all messages have been sent.
  }

  struct Row {
    table @0 :UInt64;
    key @1 :Data;
    value @2 :Data;          # Not set for a large row.
  }
}
