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
  executor @11 :UInt64;
  # Leaderless only. The node that executes the batch, when the client sends the batch to all
  # replicas and counts their acknowledgements. The other replicas keep the batch on standby (see
  # ExecuteStandby). If 0, the receiver executes or forwards the batch.
  lastSequence @12 :UInt64;
  # If the batch is resent without the requests that already have a reply: the last sequence number
  # of the original batch. Otherwise 0.
}

struct ExecuteStandby {
  # Asks a replica to execute a SubmitBatch that the replica keeps on standby, because the batch's
  # executor has become unreachable.
  session @0 :UInt64;
  firstSequence @1 :UInt64;          # Sequence number of the first request in the batch.
}

enum ReadMode {
  # Selects which replicas may serve a batch. In all modes except `leader`, the batch is read-only
  # and needs no session.
  leader @0;                 # The leader serves the batch. Reads are linearizable.
  bounded @1;                # Any replica whose staleness is known to be within stalenessMicros.
  local @2;                  # The replica on the client's node, however stale.
  all @3;
  # Under leaderless replication, the executing replica serves the batch after querying all
  # replicas. Otherwise the same as `bounded` with a staleness of 0.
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
  # sessions. 0 means no key.
  ifMatch @4 :UInt64;
  # Leader-follower only. The request is rejected with preconditionFailed unless the records that
  # the request changes have this digest (etag). 0 means no precondition.
  keyHash @5 :UInt64;
  # A prefetch hint: understudy::key_hash() of the record that the request will probably access. A
  # wrong hint only costs time. If 0, the replica asks the service for the request's keys.
  cacheReply @6 :Bool;
  # If true, the reply is cached for retries even if the request is read-only. Needed when a later
  # request of the batch changes the records that this request reads: re-executing the read after a
  # failover would expose that later change.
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
  failed @9;                 # The service's handler threw an exception. Reply.text has the message.
  unreachable @10;           # No node that could serve the request was reachable.
  notReadOnly @11;              # The request may write, so only the leader can execute the request.
  preconditionFailed @12;  # The records that the request changes do not match Request.ifMatch.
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
  # For a client that counts acknowledgements: a reply with an entryId is final once this many
  # replicas have sent the reply with the same entryId. If 0, every reply is final.
}

struct Reply {
  sequence @0 :UInt64;
  outcome @1 :Outcome;
  reason @2 :Reason;
  text @3 :Text;
  leader @4 :UInt64;         # If the outcome is `redirected`: the node to retry at.
  body @5 :Data;  # If the outcome is `done`: the reply as a serialized Cap'n Proto message.
  etag @6 :UInt64;
  # If the outcome is `done` and the request had ifMatch: the new digest of the changed records. 0
  # if unknown.
  entryId @7 :UInt64;
  # Used with ReplyBatch.acksRequired. Identifies the entry that the request created, which is
  # durable on the sender. 0 if the request created no entry.
}

struct LeaderChanged {
  # Sent by a replica to the clients on the replica's own node when the leader changes.
  leader @0 :UInt64;         # The new leader, or 0 if no leader is known.
  graceful @1 :Bool;
  # True if the previous leader did not crash. The requests that were in flight are then not
  # suspected of having caused a crash.
  replicas @2 :List(UInt64);
  # Leaderless only. The replicas to which the client sends each batch (see SubmitBatch.executor).
  # If empty, the client sends batches to its own node.
  reason @3 :Text;
  # If no replica can execute requests: a human-readable description of the condition that the
  # service is waiting for.
}

struct WatchLeader {
  # Subscribes a client to LeaderChanged from the replica on the client's node. The replica sends
  # LeaderChanged immediately and after every change.
}
