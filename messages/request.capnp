@0xd4a1f7b9026c5e83;
# Requests from clients (edges, the client library) to a group, and their outcomes.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::message");

struct OpenSession {
  nonce @0 :UInt64;          # names this attempt; echoed
}

struct SessionOpened {
  nonce @0 :UInt64;
  session @1 :UInt64;
  hlcTimestamp @2 :UInt64;          # where every replica takes writes: the newest that the sender knows of; see SubmitBatch.born
}

struct SubmitBatch {
  session @0 :UInt64;
  firstPending @1 :UInt64;      # lowest sequence whose outcome this client still waits for
  timeoutMillis @2 :UInt32;  # the client's patience, from when it sent this
  requests @3 :List(Request);
  acknowledge @4 :Acknowledge;
  reads @5 :ReadMode;
  stalenessMicros @6 :UInt64;    # bounded: what was acknowledged until so long before it came is seen
  minIndex @7 :UInt64;          # bounded and local: this entry (ReplyBatch.index) is seen, too
  readOnly @8 :Bool;        # `leader`: what may change something is rejected (notARead), as with the others
  firstSentAt @9 :UInt64;           # when the client sent it first, as a stamp (milliseconds since 1970 in the upper 48
                             # bits): a replica that has forgotten what was executed since does not execute it; 0: not known
  minVector @10 :Data;            # several writers: the replica has all of this first (ReplyBatch.seen)
  executor @11 :UInt64;      # leaderless: the client sends this to every owner, and counts their disks. This one
                             # executes it, the others keep it (ExecuteCopy); 0: whoever gets it executes it or passes it on
  lastSequence @12 :UInt64;          # sent again without what was answered: the last sequence that it had at first. Else 0
}

struct ExecuteStandby {         # to an owner that keeps a SubmitBatch: the owner that it names has fallen silent, execute it
  session @0 :UInt64;
  firstSequence @1 :UInt64;          # the sequence of its first request
}

enum ReadMode {                 # who may answer a batch; but for `leader` it only reads and needs no session
  leader @0;                 # the leader: reads are linearizable
  bounded @1;                # any replica that is known not to be older than staleMicros
  local @2;                  # the replica on the client's node, however old
  all @3;                    # leaderless: who executes requests, once every owner was asked; else as bounded, 0
}

enum Acknowledge {           # when its requests are answered
  service @0;                # as the service is configured
  async @1;                  # once the leader's own disk has what they changed
  quorum @2;                 # once it is committed: a majority's disks have it
  all @3;                    # and once every in-sync follower's disk has it, too
}

struct Request {
  sequence @0 :UInt64;       # unique in its session; a retry carries the same
  type @1 :UInt64;           # capnp type id of the body
  body @2 :AnyPointer;
  idempotencyKey @3 :UInt64;           # the client's own name for it, whatever its session: executed once; 0: none
  ifMatch @4 :UInt64;    # leader-follower: refused (changed) unless the records that it changes have this digest; 0: any
  keyHash @5 :UInt64;        # a hint: understudy::key_hash() of the record that it probably touches, which is fetched from memory
                             # ahead. A wrong one costs time only. 0: the service is asked what it touches
  cacheReply @6 :Bool;         # its reply is kept like that of a write, even if it only reads. A later request of its batch
                             # changes what it reads: executed again after a failover, it would show that change
}

enum Outcome {
  done @0;
  rejected @1;               # certainly not executed
  unknown @2;                # may or may not have been executed
  redirected @3;             # certainly not executed here; try `leader`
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
  failed @9;                 # the service's handler threw; text says what
  unreachable @10;           # no node that could answer was reached
  notReadOnly @11;              # it may change something: only the leader executes that
  preconditionFailed @12;               # a record that it changes is not as its client has seen it (recordsWere)
}

struct ReplyBatch {
  session @0 :UInt64;
  replies @1 :List(Reply);
  index @2 :UInt64;          # what these answers have seen or done is in the log up to here; 0: not known
  stalenessKnown @3 :Bool;
  stalenessMicros @4 :UInt64;      # of bounded and local reads: all that was acknowledged until so long before they came is seen
  seenVector @5 :Data;             # several writers: what these answers have seen or done and others may lack, as a vector
  acksRequired @6 :UInt16;          # to a client that counts: a reply with an `entry` is the outcome once so many owners have sent
                             # it with the same entry; 0: each reply is
}

struct Reply {
  sequence @0 :UInt64;
  outcome @1 :Outcome;
  reason @2 :Reason;
  text @3 :Text;
  leader @4 :UInt64;         # node to try, when redirected
  body @5 :Data;             # done: the reply as a Cap'n Proto stream message
  etag @6 :UInt64;     # done, with recordsWere: the digest that they have now; 0: not known
  entryId @7 :UInt64;          # with ReplyBatch.disks: stands for the entry that it made, on the sender's disk; 0: it made none
}

struct LeaderChanged {       # a seat tells the clients on its own node
  leader @0 :UInt64;         # 0: none known
  graceful @1 :Bool;         # the one before did not die: what it was asked is not to blame for the change
  replicas @2 :List(UInt64);   # leaderless: the client sends its requests to all of these (SubmitBatch.executor); empty:
                             # to its own node's seat
  reason @3 :Text;              # nobody executes requests: whom or what the service waits for, for people
}

struct WatchLeader {         # a client asks its node's seat for LeaderChanged, now and on every change
}
