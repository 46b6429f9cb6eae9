@0xa93e5c07d1b6f248;
# Durable actors: the hidden records of the transactional outbox, the built-in requests that read
# and change these records, and the frames between plain actors. See docs/internals/entities.md.

using Cxx = import "/capnp/c++.capnp";
using Reason = import "request.capnp".Reason;
$Cxx.namespace("understudy::message");

# -- Hidden records

struct EntityAddress {
  service @0 :Text;          # For a plain actor: the service of the entity that sends to it.
  name @1 :Text;             # The name of the entity type, the effect or the plain actor.
  key @2 :Data;              # Empty for an effect. For a plain actor: its node, if the send names one.
  process @3 :UInt32;
  # In StoredMessage.sender: identifies the process that has put the message into its channel. See
  # inbox.hpp. As a late field of StoredMessage, it would keep all earlier fields from being trimmed.
}

struct Caller {
  user @0 :Text;             # The authenticated user. Empty for an anonymous client or an actor.
  name @1 :Text;             # The end user for whom `user` acts, or else the same as `user`.
  groups @2 :List(Text);
}

struct StoredMessage {
  # A message in an outbox, a timer, a pending effect, an open request, a kept reply, a job, a dead
  # letter, a message that is set aside, or the note of a send whose answer is awaited.
  number @0 :UInt64;         # The position in the channel, from 1. 0 for a timer.
  createdMillis @1 :Int64;   # The sender's time. Never decreases within a channel.
  dueMillis @2 :Int64;
  # The earliest time at which a timer fires or a job runs. The deadline of an effect, or 0.
  offset @3 :UInt64;         # The total size in bytes of the channel's earlier messages.
  sender @4 :EntityAddress;
  receiver @5 :EntityAddress;
  type @6 :UInt64;           # The Cap'n Proto type id of the body.
  body @7 :Data;             # A Cap'n Proto stream message. For an answer: the original message.
  wantsAnswer @8 :Bool;
  answer :union {
    none @9 :Void;           # The message is not an answer.
    reply @10 :Data;         # The original message was handled with this reply.
    rejection @11 :Text;     # The original message was rejected for this reason.
  }
  replyType @12 :UInt64;     # The Cap'n Proto type id of answer.reply.
  failure @13 :Text;         # Why a dead letter, or the last attempt of an effect, has failed.
  failedMillis @14 :Int64;
  effectId @15 :Text;        # For an effect: the id that every attempt receives.
  hasInternalError @16 :Bool;  # For answer.rejection: true if the handler has a bug.
  name @17 :Text;            # The name that the sender gave. For an open request, see `request`.
  step @18 :UInt64;          # The Flow.Step.number of the sender's step, or 0.
  isUndo @19 :Bool;          # True if the compensation of that step has sent the message.
  isAbandoned @20 :Bool;     # For answer.rejection: true if the work was cut short, and may have acted.
  attempts @21 :UInt32;      # For an effect: the number of failed attempts.
  attemptsMax @22 :UInt32;   # For an effect: the limit of `attempts`, or 0.
  request @23 :OpenRequest;  # Set for an open request and a kept reply.
  job @24 :Job;              # Set for a job.
  answeredEffectId @25 :Text;  # For the answer of an effect: the effect's id.
  position @26 :UInt32;      # Counts the sends of the step or its undo, from 1.
  ticket @27 :UInt64;        # Connects a send with its answer and its cancellation, or is 0.
  purpose @28 :Purpose;
  needsHandler @29 :Bool;    # True if the sender had an answer handler when it sent the message.
  childFlow @30 :ChildFlow;  # Set in the answer to a request that has started a flow.
  isCancelled @31 :Bool;     # For an awaited send and an open request: true after the cancellation.
  backoffMillisMin @32 :UInt32;  # For an effect: see send_options::backoff.
  backoffMillisMax @33 :UInt32;
  retryAtMillis @34 :Int64;  # For an effect: the earliest time of the next attempt.
  errorCode @35 :Text;       # For answer.rejection: see rejected::code().
  trace @36 :Data;           # The trace_context of the span that has sent this work, if it is sampled.
  process @37 :UInt32;       # Older records have this field in place of `sender.process`. See process_of().
  hasCrashed @38 :Bool;      # For a dead letter: true if the work has crashed two nodes.
  isBroughtForward @39 :Bool;  # For an effect: true from an operator's `pending retry` until the next failure.
  sequenceNumber @40 :UInt64;  # For an effect that runs in order: see effect::sequence_number().
  nonce @41 :UInt64;         # For a timer: the random part of the ids of its handler's effects. 0 in release 0.1.0.
  hasThrown @42 :Bool;       # For a send to a plain actor: true if the last failed attempt has failed its instance.
  origin @43 :UInt64;        # For a send of a message's handler: see origin_of(). Otherwise 0.

  enum Purpose {
    work @0;                 # For a handler of the program.
    cancellation @1;         # Cancels the open request with `ticket`.
    continuation @2;         # Runs the function that is due, if Flow.dueNumber is still `step`.
    endOfFanOut @3;          # An answer: all messages of a step's fan-out have left.
    abandonment @4;          # Applies `entities fail --abandon` to the flow that runs for `ticket`.
    timeLimit @5;            # A timer without a type, which fails the step `step`. See step::within().
  }

  struct ChildFlow {
    isUndone @0 :Bool;       # True if the flow has undone all its steps, and so has not acted.
    isFinal @1 :Bool;        # True if a final step of the flow may have acted.
    reply @2 :Data;          # The reply of a flow that has not succeeded. In an open request: a reply that waits for the undos.
  }
}

struct OpenRequest {
  id @0 :Text;
  caller @1 :Caller;         # Set if a client has sent the request, and may fetch the reply.
  fingerprint @2 :UInt64;    # A hash of the request, if the client gave an idempotency key.
  trace @3 :Data;            # The trace_context of the handler that has opened the request.
}

struct Job {
  # Background work of the framework, which runs in steps like a periodic timer. See procedures.hpp.
  enum Kind {
    sweepTable @0;           # Erases the rows of a table that no entity refers to any more.
    fanOut @1;               # Sends the message once for each row of a table.
    broadcast @2;            # Sends the message to each entity of the receiver's type.
    endEffect @3;            # Abandons an effect at its deadline.
    parkEffects @4;          # Applies the park rules to the pending effects.
    cancelSends @5;          # Cancels the open requests that a step has sent, up to `position`.
    closeRequests @6;        # Cancels the requests that an entity holds open, for an operator.
    resumeEntity @7;         # Handles the messages that were set aside for an entity.
    cancelEffects @8;        # Like cancelSends, for the step's effects.
    abandonSends @9;         # Like cancelSends, but sends abandonments.
  }
  kind @0 :Kind;
  table @1 :UInt64;          # The id of the table.
  slot @2 :UInt32;           # For a broadcast: the hash slot of `after`.
  after @3 :Data;            # The last key that the job has visited.
  sent @4 :UInt64;           # The number of messages so far.
  ratePerSecond @5 :Float64; # For a broadcast: the limit in this partition.
  isFinished @6 :Bool;       # A finished broadcast stays for a day, so that a retry repeats nothing.
  repeats @7 :Bool;          # For cancelSends: an operator asks again, since a receiver may have refused.
}

struct EntitySummary {
  # What the framework stores about one entity. Absent if all fields are empty.
  openRequests @0 :UInt32;
  tables @1 :List(Table);
  flow @2 :Flow;
  hasCancelledRequests @3 :Bool;  # If true, a reply to a request that is not open is dropped.

  struct Table {
    name @0 :Text;
    id @1 :UInt64;           # Unique in the partition. A table that is cleared gets a new id.
    size @2 :UInt64;
    highestErased @3 :Data;  # The highest key that was erased under this id.
    lastTrimmed @4 :Data;    # The last of those that trim() has erased.
  }
}

struct Flow {
  # The progress of an entity's named steps. All names are step_info::stored_name.
  enum Phase { none @0; running @1; undoing @2; succeeded @3; failed @4; abandoned @5; }
  enum Function { none @0; step @1; undo @2; finished @3; }
  phase @0 :Phase;
  reason @1 :Text;           # Why a step has failed.
  failedStep @2 :Text;
  steps @3 :List(Step);      # The steps that the flow has reached, in order.
  upcoming @4 :List(Text);   # The steps that were still ahead when the last one was chosen.
  due @5 :Function;          # The function of the program that must run next.
  dueNumber @6 :UInt64;      # Changes whenever another function becomes due.
  id @7 :UInt64;             # Unique in `firstPartition`.
  sinceMillis @8 :Int64;     # When the flow reached its current step, failed, or began an undo.
  request @9 :Text;          # The id of the open request for which the flow runs, if there is one.
  isCancelled @10 :Bool;     # True if the failure has come from outside the step.
  isInterrupted @11 :Bool;   # True while the failed step's own work has given no cause for the failure.
  firstPartition @12 :UInt32;  # Where the flow has started. A restore may have moved it since.
  errorCode @13 :Text;       # The code that belongs to `reason`. See rejected::code().
  trace @14 :Data;           # The trace_context of the code that has started the steps.
  nonce @15 :UInt64;         # A random part of the ids of the flow's effects. 0 in a flow of release 0.1.0.

  struct Step {
    enum Status { running @0; done @1; failed @2; undoing @3; undone @4; notUndone @5; }
    name @0 :Text;
    status @1 :Status;
    number @2 :UInt64;       # Marks the step's messages and timers. Changes when the undo starts.
    sent @3 :UInt32;         # The position of the last send.
    isWaiting @4 :Bool;      # True after wait().
    isLeaving @5 :Bool;      # True after next().
    mayHaveActed @6 :Bool;
    deadTimers @7 :UInt32;   # The number of the step's timers that are dead letters.
    cancelledThrough @8 :UInt32;  # The sends up to this position were cancelled.
    hasUndo @9 :Bool;        # As in the version that has run the step.
    isFinal @10 :Bool;
    isGivenUp @11 :Bool;     # True if an operator lets the flow end without the complete undo.
    hasAbandonedChild @12 :Bool;
    startMillis @13 :Int64;  # By the partition's clock, like the next three times. 0 means not yet.
    endMillis @14 :Int64;    # A failed step ends once its answers have arrived.
    undoStartMillis @15 :Int64;
    undoEndMillis @16 :Int64;
    endedBy @17 :UInt64;     # The type id of the request whose handler has called next(), or 0.
    hasFollowUp @18 :Bool;   # True once the handler of an answer has sent again or set a timer.
  }
}

struct ParkRule {
  # Selects the messages, answers, timers and effects that an operator has parked.
  service @0 :Text;          # The receiver's service.
  receiver @1 :Text;         # The name of the entity type or of the effect.
  type @2 :UInt64;           # The Cap'n Proto type id of the message, or 0 for all types.
  key @3 :Data;              # The receiver's key, or for an effect the sender's. Empty for all keys.
  discards @4 :Bool;         # If true, the work leaves no dead letter.
}

struct ParkRules {
  rules @0 :List(ParkRule);
}

struct DeliveryPause {
  backupId @0 :UInt64;
  untilMillis @1 :Int64;     # The end of the pause, by the partition's clock.
}

struct ChannelPosition {
  # One end of a channel. The tail names the last message that was sent, the head names the last
  # message that was erased, and the receiver's inbox names the last message that was handled.
  number @0 :UInt64;
  createdMillis @1 :Int64;
  bytes @2 :UInt64;          # Tail only: the total size of all messages so far.
  handledCount @3 :UInt64;   # Inbox only: how many messages were handled.
  senders @4 :List(Sender);  # Inbox only: the last handled message of each recent sending process.

  struct Sender {
    process @0 :UInt32;      # See process_of(). The first element has 0, for all other processes.
    number @1 :UInt64;
    createdMillis @2 :Int64;
  }
}

# -- Built-in requests

struct Invoke {
  # Calls an entity. The reply is the handler's reply. With type 0, the reply is the entity's state,
  # or a null pointer if the entity does not exist.
  entity @0 :Text;
  key @1 :Data;
  type @2 :UInt64;
  body @3 :AnyPointer;
  caller @4 :Caller;
  acceptsLateReply @5 :Bool; # If true, the reply is a LateReply. Needed if the handler has a responder.
  idempotencyKey @6 :UInt64; # With acceptsLateReply: determines the id of the open request, unless 0.
  resume @7 :Text;           # If set, runs no handler, and reads the LateReply of the request with this id.
  cancels @8 :Bool;          # With `resume`: cancels the request first, if it is still open.
  pageBytesMax @9 :UInt32;   # Unless 0, a page of a table ends once its rows have this size.
  findsFirstAttempt @10 :Bool;
  # If true, runs no handler, and reads the LateReply of the same call under `idempotencyKey`.
}

struct LateReply {
  id @0 :Text;
  union {
    missing @1 :Void;        # This caller has no such request, or its reply has expired.
    open @2 :Void;
    reply @3 :Data;          # A Cap'n Proto stream message.
    cancelled @4 :Text;      # Why the request has ended without a reply.
  }
  errorCode @5 :Text;        # With `cancelled`: the code with which the request's flow has failed.
}

struct OutboxRequest {
  # A step of the relay, or an operator's action on a dead letter.
  partition @0 :UInt32;
  fetchCountMax @21 :UInt16 = 1024;  # fetchMessages: the maximum number of messages.
  onlyReclaims @25 :Bool;  # fireTimers: runs only sweeps and expiries, which may use the reserves.
  union {
    rebuildIndex @1 :UInt64;
    # Scans the next chunk of records into the work index of the node with this incarnation.
    fetchMessages @2 :Text;  # Returns the oldest messages of this channel.
    acknowledge :group {     # Erases the messages of a channel up to a position.
      channel @3 :Text;
      through @4 :ChannelPosition;
    }
    deliver :group {         # Handles the messages that are newer than the inbox of `source`.
      source @5 :Text;
      messages @6 :List(Data);
    }
    fireTimers @7 :List(Data);  # Also runs jobs and expires kept replies; see scheduled_name().
    fetchEffects @8 :List(Data);  # Also records that an attempt of each may start.
    finishEffect :group {
      key @9 :Data;
      reply @10 :Data;       # Set if the effect succeeded.
      failure @11 :Text;
      hasCrashed @12 :Bool;  # True if the effect crashed two nodes.
      replyType @17 :UInt64;
      mayHaveActed @26 :Bool;  # With `failure`: true if this attempt may have acted nevertheless.
      deliversAnswer @28 :Bool;  # Also handles the answer, if no other message precedes it.
      errorCode @29 :Text;   # With `failure`: see rejected::code().
    }
    barrier @13 :Void;       # Writes a log entry, so that the batch waits for the write quorum.
    listDeadLetters @14 :Text;  # Lists the dead letters with a higher id than this text.
    replayDeadLetter @15 :Text;
    discardDeadLetter @16 :Text;
    pauseDelivery :group {   # Makes `deliver` handle no message, while a backup pins its snapshots.
      backupId @18 :UInt64;
      millis @19 :UInt32;    # The time after which the pause ends without resumeDelivery.
    }
    resumeDelivery @20 :UInt64;  # Ends the pause of the backup with this id.
    failEffect :group {      # Records a failed attempt, and abandons the effect at its limit.
      key @22 :Data;
      attempt @23 :UInt32;   # Counts from 1.
      failure @24 :Text;
      delayMillis @27 :UInt32;  # The time until the next attempt.
      hasThrown @32 :Bool;   # See StoredMessage.hasThrown.
    }
    extendLimits :group {    # Before a hold ends, see held_work.hpp. The reply has the next cursor.
      sinceMillis @30 :Int64;
      cursor @31 :Data;
    }
  }
}

struct OutboxReply {
  records @0 :List(Data);
  # fetchMessages and fetchEffects: StoredMessage records. fireTimers: the keys of the timers that
  # must wait. listDeadLetters: StoredMessage records, with the ids in `ids`.
  ids @1 :List(Text);
  total @2 :UInt64;          # The number of dead letters (listed or not), of fired timers, or of finished effects.
  through @3 :ChannelPosition;  # deliver: the last message that the sender may erase.
  blocked @4 :Text;          # deliver and fireTimers: why a message must wait.
  events @5 :List(Text);     # Sentences for the operator's log.
  nowMillis @6 :Int64;       # The time of the partition. Not set by deliver and acknowledge.
  isPostponed @7 :Bool;      # deliver: true if no handler has run, because of pauseDelivery.
  pauseEndedEarly @8 :Bool;  # resumeDelivery: true if messages may have been handled meanwhile.
  resumeAfter @9 :Text;      # listDeadLetters: if set, further dead letters follow this id.
  congestedJobs @10 :List(Data);  # fireTimers: the jobs that must wait for a backlog to shrink.
  hasCausedWork @11 :Bool;   # deliver: true if a handler has changed more than its state, as by a send.
  cursor @12 :Data;          # extendLimits: empty if all limits are extended.
}

# -- Frames between nodes

struct ActorRequest {
  # One attempt to execute a call, which the caller's actor proxy repeats until it gets the
  # ActorReply. See actors/application/calls/execution_table.hpp.
  start @0 :UInt64;          # Identifies one start of the sending actor proxy.
  id @1 :UInt64;             # Increases with each attempt of that start.
  slot @5 :UInt32;           # Held by one pending call at a time.
  receiverStart @6 :UInt64;  # The ActorLocation.start of the receiving proxy.
  timeoutMillis @7 :UInt32;  # How long the caller still waits. A repetition may shorten the time.
  user @8 :UInt32;           # See Request.user.
  endUser @18 :UInt32;       # See Request.endUser.
  sender @11 :UInt32;        # See Request.sender.
  actor @2 :Text;
  type @3 :UInt64;
  body @4 :AnyPointer;
  order @9 :UInt64;          # These two fields are those of attempt_id.
  previous @10 :UInt64;
  isForAnyNode @12 :Bool;    # True if the sender has chosen this node among the instances.
  caller @13 :Caller;        # Absent if the caller has no name. Its `user` is not set.
  sendId @14 :Text;          # These three fields are set for a send of an entity. See request_origin.
  sequenceNumber @15 :UInt64;
  work @17 :UInt64;
  runsAlone @19 :Bool;       # See request_origin::runs_alone.
  instance @16 :UInt64;      # Unless 0, only the instance with this MonitorAttached.instance may run the call.
}

struct ActorReply {
  start @8 :UInt64;          # These three fields repeat those of the request.
  id @9 :UInt64;
  slot @10 :UInt32;
  union {
    reply @0 :Data;
    rejection @1 :Text;      # The request was not executed.
    undelivered @2 :Text;    # No handler has seen the attempt, or ever will. The text is empty.
    unknown @6 :Text;        # The request may have been executed.
    internalError @3 :Text;  # Retired.
    forbidden @4 :Text;      # Retired.
  }
  reason @7 :Reason;         # With `rejection` and `unknown`.
  errorCode @5 :Text;        # With `rejection`: see rejected::code().
  hasStarted @11 :Bool;      # With `rejection`: false if no handler has seen the request.
  isPassedOn @12 :Bool;      # True if the failure is that of a call that the handler has made.
}

struct ActorLocation {
  # Announces the sender's instance of a plain actor to all nodes, when the instance starts and
  # stops. A singleton repeats the announcement with each heartbeat, and its epoch is in the envelope.
  actor @0 :Text;
  start @1 :UInt64;          # Identifies one start of the sending actor proxy.
  live @2 :Bool;             # False if the instance takes no more requests.
  isStarting @3 :Bool;       # True if requests still wait for the watches and reads of start().
}

struct ActorQuery {}         # Asks for an ActorLocation of each actor that runs on each node.

# A proxy that stops sends ActorFlush after the last ActorLocation of its instances. The answer
# follows the last request that the other node has sent to those instances.
struct ActorFlush {}
struct ActorFlushed {}

# The body of an ActorRequest that sets a monitor. See actors/application/calls/monitor_table.hpp.
struct AttachMonitor {}

struct MonitorAttached {
  # The reply to AttachMonitor.
  instance @0 :UInt64;       # A random id of the instance, other than 0.
  node @1 :UInt64;
  incarnation @2 :UInt64;    # The process of `node`, as in its heartbeats.
  epoch @3 :UInt64;          # 0 unless the actor is a singleton.
  attachment @4 :UInt64;     # A random id, other than 0. See ending_notices.hpp.
}

struct InstanceEnded {
  # Ends an attachment. Goes to the node of its monitors, until that node acknowledges it.
  attachment @0 :UInt64;
  reason @1 :Reason;
  text @2 :Text;

  enum Reason { failed @0; stopped @1; unreachable @2; }  # As in end_reason.
}

struct InstanceEndedAck {
  attachment @0 :UInt64;
}

struct RunningEffects {
  # Tells the relays on the other replicas not to start these effects for a while. Without names,
  # it asks them for such reports, because the sender has begun to drive the partition.
  partition @0 :UInt32;
  names @1 :List(Data);      # The names of the effects' records.
}
