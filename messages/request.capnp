@0xd4a1f7b9026c5e83;
# The protocol between clients (frontends and the client library) and a replication group: sessions,
# requests and replies.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::message");

struct OpenSession {
  nonce @0 :UInt64;          # Identifies this attempt. Echoed in SessionOpened.
}

struct SessionOpened {
  nonce @0 :UInt64;
  session @1 :UInt64;
  hlcTimestamp @2 :UInt64;
  # Multi-writer patterns only. The highest hybrid logical clock timestamp that the sender knows.
  # See SubmitBatch.firstSentAt.
}

struct SubmitBatch {
  session @0 :UInt64;
  firstPending @1 :UInt64;  # Lowest sequence number for which the client still awaits an outcome.
  timeoutMillis @2 :UInt32;  # The client's timeout, counted from when the client sent this batch.
  requests @3 :List(Request);
  acknowledge @4 :Acknowledge;
  reads @5 :ReadMode;
  stalenessMicros @6 :UInt64;
  # For bounded reads: the read must reflect every write that was acknowledged at least this long
  # before the batch arrived.
  minIndex @7 :UInt64;
  # For bounded and local reads: the read must also reflect the log up to this index, taken from an
  # earlier ReplyBatch.index.
  readOnly @8 :Bool;
  # If true, ReadMode.leader rejects requests that may write (Reason.notReadOnly), as the other read
  # modes always do.
  firstSentAt @9 :UInt64;
  # When the client first sent this batch, as a hybrid logical clock timestamp (milliseconds since
  # 1970 in the upper 48 bits). 0 if unknown. A replica that has evicted deduplication records from
  # after this time does not execute the batch.
  minVector @10 :Data;
  # Multi-writer patterns only. A version vector from ReplyBatch.seenVector. The replica applies all
  # entries that the vector covers before executing the batch.
  executor @11 :ReplicaId;
  # Leaderless only, and required unless readOnly is set. Names the only replica that may execute
  # the batch. Retries name the same replica, so a write is executed at most once.
  explicitReads @12 :Bool;
  # If true, ReadMode.leader needs a majority: a read quorum under leaderless replication, and a
  # confirmed leader under leader-follower. If false, that mode selects the service's default.
  clientCoordinates @13 :Bool;
  # Leaderless only. True if the client has sent the batch to all replicas and counts their
  # WriteAck messages.
}

struct ReplicaId {
  # Identifies one incarnation of a leaderless replica. A restart creates a new incarnation.
  node @0 :UInt64;
  incarnation @1 :UInt64;
}

struct WriteAck {
  # Tells a coordinating client which entries have become durable on the sending replica.
  incarnation @0 :UInt64;    # The sender's ReplicaId.incarnation.
  durableVector @1 :Data;    # A version vector with the origins that have advanced.
}

enum ReadMode {
  # Selects which replicas may serve a batch. In all modes except `leader`, the batch is read-only
  # and needs no session. Under leaderless replication, the mode selects R, also for writes.
  leader @0;                 # The leader serves the batch. See SubmitBatch.explicitReads.
  bounded @1;                # Any replica whose staleness is known to be within stalenessMicros.
  local @2;                  # The replica on the client's node, however stale.
  all @3;
  # Leaderless only. The executing replica serves the batch after querying all replicas.
}

enum Acknowledge {  # Selects how durable a write must be before the client receives the reply.
  service @0;                # Use the service's configured level.
  async @1;                  # The write is durable on the leader.
  quorum @2;                 # The write is committed, that is, durable on a majority.
  all @3;                    # The write is committed and durable on every in-sync follower.
}

struct Request {
  sequence @0 :UInt64;       # Unique within the session. A retry reuses the number.
  type @1 :UInt64;           # Cap'n Proto type id of the body.
  body @2 :AnyPointer;
  idempotencyKey @3 :UInt64;
  # A key that the client chooses. Requests with the same key are executed only once, even across
  # sessions, if they have the same scope (idempotency_rules.hpp). 0 means no key.
  ifMatch @4 :UInt64;
  # Leader-follower only. The request is rejected with preconditionFailed unless the records that
  # the request changes have this digest (etag). 0 means no precondition.
  keyHash @5 :UInt64;
  # A prefetch hint: understudy::key_hash() of the record that the request will probably access. A
  # wrong hint only costs time. 0 means no hint.
  cacheReply @6 :Bool;
  # If true, the reply is cached for retries even if the request is read-only. Needed when a later
  # request of the batch changes the records that this request reads: re-executing the read after a
  # failover would expose that later change.
  user @7 :UInt32;
  # A hash of the name of the client's user, or 0 for the program's own actors. Each user has a share
  # of the event loop, and of the reserves of full buffers.
  flow @8 :UInt32;
  lane @9 :UInt16;
  # While requests wait for a busy node, users take turns, as do the flows of a user and the lanes of
  # a flow. Only a lane keeps its order. Clients with different addresses have different lanes.
  caller @10 :UInt64;
  # Identifies a client outside the cluster among the callers at the sending node; see
  # CancelRequests. 0 for a request of an actor.
  joinsPrevious @11 :Bool;
  # If true, nothing is executed between the preceding request of the same lane and this request.
  retryAgeMillis @12 :UInt32;
  # Leader-follower only. An upper bound on the time since the first attempt under idempotencyKey, or
  # 0 if this is no retry. A leader that may have forgotten the key replies with Reason.forgotten.
  trace @13 :Data;
  # The trace_context of a sampled call. Not part of the body, because a retry under the same
  # idempotencyKey belongs to another span, but must count as the same request.
  endUser @14 :UInt32;       # Divides the shares of `user`, unless it is 0. See share_id.
  temporaryKeySeconds @15 :UInt16;
  # Leader-follower only. The lifetime of idempotencyKey, or 0 for `idempotency_seconds`.
  followers @16 :UInt16;
  # Leader-follower only. This many of the next sequence numbers must not run before this request.
  isOvertaken @17 :Bool;     # True in a retry if one of the followers already has an outcome.
  acceptsTail @18 :Bool;     # True if the client can read a Reply.bodyTail.
  sender @19 :UInt32;
  # A hash of the client's user or else of its address, or 0 for the program's own actors. If the
  # handler crashes the node, the crash counts against this sender.
  isFromProgram @20 :Bool;
  # True if the program calls an entity on its own behalf. Any other call must pass the entity's
  # allow().
}

struct CancelRequests {
  # Tells the gateway of a node that a caller at the sending node has disconnected. The node rejects
  # the caller's requests that still wait for their turn.
  caller @0 :UInt64;
}

enum Outcome {
  done @0;
  rejected @1;               # The request was definitely not executed.
  unknown @2;                # The request may or may not have been executed.
  redirected @3;             # This replica did not execute the request. Retry at Reply.leader.
}

enum Reason {
  none @0;
  noLeader @1;
  overloaded @2;
  diskFull @3;
  sessionExpired @4;
  unknownType @5;
  malformed @6;
  stopping @7;
  timedOut @8;
  failed @9;                 # The handler has rejected the request. Reply.text has the message.
  unreachable @10;           # No node that could serve the request was reachable.
  notReadOnly @11;              # The request may write, so only the leader can execute the request.
  preconditionFailed @12;  # The records that the request changes do not match Request.ifMatch.
  outOfMemory @13;           # The request would add data, and a node has reached its memory limit.
  unknownField @14;          # The request sets a field that the executing node's schema lacks.
  internalError @15;         # The handler has a bug: it threw an exception other than `rejected`.
  forbidden @16;             # Like `failed`, but the handler has thrown `forbidden`.
  frozen @17;                # `backup --freeze` has frozen the partition, until an operator unfreezes it.
  restoring @18;             # A restore into the partition has not finished.
  rightsWithdrawn @19;       # Rights have changed while the request waited. It needs a new check.
  forgotten @20;
  # With the outcome `unknown`: the service no longer has the outcome of an earlier attempt under the
  # same idempotency key. This attempt was not executed, and a further one cannot help.
  outOfOrder @21;            # An earlier call of the same actor has failed, or a later one has run.
  unprocessable @22;         # The request exceeds a limit or has no handler. A retry does not help.
  parked @23;                # The handler has crashed a node, and is paused for this request.
  unavailable @24;           # The handler cannot serve for now, and has changed nothing.
}

struct ReplyBatch {
  session @0 :UInt64;
  replies @1 :List(Reply);
  index @2 :UInt64;  # Log index that covers all reads and writes of these replies. 0 if unknown.
  stalenessKnown @3 :Bool;
  stalenessMicros @4 :UInt64;
  # For bounded and local reads: the replies reflect every write that was acknowledged at least this
  # long before the batch arrived.
  seenVector @5 :Data;
  # Multi-writer patterns only. Version vector of the entries that these replies read or wrote and
  # that other replicas may still lack.
  acksRequired @6 :UInt16;
  # For a coordinating client: the replies are final once this many replicas have acknowledged the
  # entry (entryOrigin, entryNumber) with WriteAck. If 0, the replies are final now.
  entryOrigin @7 :UInt64;
  entryNumber @8 :UInt64;
  waiting @9 :List(UInt64);
  # The last sequence number of each batch that has arrived and waits for its turn. The client
  # postpones the retries of these batches.
}

struct Reply {
  sequence @0 :UInt64;
  outcome @1 :Outcome;
  reason @2 :Reason;
  text @3 :Text;
  leader @4 :UInt64;         # If the outcome is `redirected`: the node to retry at.
  body @5 :Data;
  # If the outcome is `done`: the reply as a serialized Cap'n Proto message. If the outcome is
  # `rejected`: the handler's rejected::code(), which thus takes no room in other replies.
  etag @6 :UInt64;
  # If the outcome is `done` and the request had ifMatch: the new digest of the changed records. 0
  # if unknown.
  isFinal @7 :Bool;
  # True if the client can rely on this reply although it has retried the request.
  # If the outcome is `rejected`: the replica has recorded the rejection, and so will not execute
  # any other attempt. If it is `redirected`: the attempt was not pinned to an epoch, so it is the
  # one that any later leader could have executed (actors/client/attempt_history.hpp).
  bodyTail @8 :Data;
  # If set, the message in `body` has two segments and lacks the second, which is here. A read can
  # thus send a large value from where the replica stores it. Requires Request.acceptsTail.
}

struct LeaderChanged {
  # Sent by a replica to the clients on the replica's own node when the leader changes.
  leader @0 :UInt64;         # The new leader, or 0 if no leader is known.
  graceful @1 :Bool;
  # True if the previous leader did not crash. The requests that were in flight are then not
  # suspected of having caused a crash.
  routing @2 :Routing;       # Set only under leaderless replication.
  reason @3 :Text;
  # If no replica can execute requests: a human-readable description of the condition that the
  # service is waiting for.

  struct Routing {
    executor @0 :ReplicaId;  # The replica for new requests. The node is 0 if there is none.
    replicas @1 :List(ReplicaId);
    # The replicas that are presumed to be running. No reply is expected from any other replica.
    clientCoordinates @2 :Bool;  # True if the service has `coordinator = "client"`.
    unavailable @3 :Bool;
    # True if no replica is reachable, so that the client should reject requests without waiting.
  }
}

struct WatchLeader {
  # Subscribes a client to LeaderChanged from the replica on the client's node. The replica sends
  # LeaderChanged immediately and after every change.
}
