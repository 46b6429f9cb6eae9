@0xc7d0a603885805d6;
# The bodies of the HTTP API about entities, pending work and dead letters. The JSON keys are given
# by $Json.name. An embedded value is null if it is large, or if the program lacks its type.

using Cxx = import "/capnp/c++.capnp";
using Json = import "/capnp/compat/json.capnp";
using Http = import "/messages/http.capnp";
using Status = import "/messages/status.capnp";
$Cxx.namespace("understudy::message");

struct WorkItem {            # Pending work, or a dead letter.
  id @0 :Text;               # Of a dead letter, an effect or an open request.
  kind @1 :Text;             # message | answer | timer | effect | request | cancellation | continuation | fan-out
  from @2 :Text;
  to @3 :Text;
  type @4 :Text;
  body @5 :Text $Http.embedded;
  failure @6 :Text;          # For a pending effect: the error of the last attempt.
  failedMillis @7 :Int64 $Json.name("failed_ms");
  crashed @8 :Bool;
  name @9 :Text;             # The name that the sender gave.
  createdMillis @10 :Int64 $Json.name("created_ms");
  dueMillis @11 :Int64 $Json.name("due_ms");  # When a timer fires or an effect ends, or 0.
  attempts @12 :UInt32;      # The failed attempts of an effect.
  waitsFor @13 :Text $Json.name("waits_for");
  isReport @14 :Bool $Json.name("is_report");  # True if the letter only reports an abandoned flow.
  nextAttemptMillis @15 :Int64 $Json.name("next_attempt_ms");  # When a pending effect that has failed is due again, or 0.
  sequenceNumber @16 :UInt64 $Json.name("sequence_number");  # Of a send in order, or else 0.
}

struct DeadLetterList {      # The response to GET /api/v1/dead-letters/SERVICE.
  total @0 :UInt64;
  deadLetters @1 :List(WorkItem) $Json.name("dead_letters");
  cursor @2 :Text;           # Selects the next page. Not set on the last page.
}

struct KeyList {             # The response to GET /api/v1/services/SERVICE/ENTITY.
  keys @0 :List(Text);
  cursor @1 :Text;
}

struct EntityReport {        # The response to GET /api/v1/entities/SERVICE/ENTITY?key=KEY.
  entity @0 :Text;
  exists @1 :Bool;           # True if the entity has a state.
  state @2 :Text $Http.embedded;
  flow @3 :Flow;
  tables @4 :List(Table);
  pending @5 :List(WorkItem);
  deadLetters @6 :List(WorkItem) $Json.name("dead_letters");
  incomplete @7 :List(Text); # Sentences about what the report may lack.
  timeMillis @8 :Int64 $Json.name("time_ms");
  awaited @9 :List(WorkItem);  # The sends whose answers the entity has not handled yet.

  struct Flow {
    phase @0 :Text;
    failedStep @1 :Text $Json.name("failed_step");
    reason @2 :Text;
    steps @3 :List(Step);
    step @4 :Text;           # The current step of an unfinished flow.
    sinceMillis @5 :Int64 $Json.name("since_ms");  # When the flow reached that step, or 0.
    awaits @6 :List(Text);   # One phrase for each thing that the flow is waiting for.
    missingStep @7 :Text $Json.name("missing_step");  # A needed step that this program lacks.
    traceId @8 :Text $Json.name("trace_id");  # Set if the flow is traced.
  }

  struct Step {
    name @0 :Text;
    status @1 :Text;
    awaited @2 :UInt32;      # The number of the step's sends in EntityReport.awaited.
    run @3 :Period;
    undo @4 :Period;         # Set once the undo has started.
  }

  struct Period {
    startMillis @0 :Int64 $Json.name("start_ms");
    durationMillis @1 :Int64 $Json.name("duration_ms");  # So far, unless `ended`.
    ended @2 :Bool;
  }

  struct Table {
    name @0 :Text;
    size @1 :UInt64;
    rows @2 :List(Row);      # The first few.
  }

  struct Row {
    key @0 :Text;
    value @1 :Text $Http.embedded;
  }
}

struct PendingSummary {      # The response to GET /api/v1/pending.
  types @0 :List(Status.PendingType);
  rules @1 :List(Status.StandingRule);
  broadcasts @2 :List(Broadcast);
  incomplete @3 :Text;       # Set if a partition has not replied.

  struct Broadcast {
    id @0 :Text;
    service @1 :Text;
    entity @2 :Text;
    type @3 :Text;
    sent @4 :UInt64;
    partitions @5 :UInt32;   # Of the service.
    started @6 :UInt32;      # The partitions that have the broadcast.
    finished @7 :UInt32;     # The partitions that have sent all of its messages.
  }
}

struct PendingList {         # The response to GET /api/v1/pending/SERVICE/RECEIVER, and to `retry`.
  pending @0 :List(WorkItem);
  cursor @1 :Text;
  timeMillis @2 :Int64 $Json.name("time_ms");
}

struct Removal {             # The response to `unpark` and to the cancellation of a broadcast.
  existed @0 :Bool;
}
