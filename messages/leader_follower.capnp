@0xa97c20e5f3b8164d;
# The messages and log entries of leader-follower replication, which implements Raft (Ongaro's
# thesis, chapters 3, 4, 5, 9 and 10). An "epoch" is Raft's term. The sender's epoch is in the
# envelope of each message. "Group time" is the group's replicated clock (group_clock.hpp).

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::message");

# Raft's RequestVote (thesis, 3.4), sent by a candidate to the voters.
struct VoteRequest {
  lastIndex @0 :UInt64;
  lastEpoch @1 :UInt64;
  preVote @2 :Bool;  # True for a pre-vote for the next epoch, which changes no state (thesis, 9.6).
  transfer @3 :Bool;
  # True if the leader requested this election (leadership transfer; thesis, 3.10).
  durablePositions @4 :List(DurablePosition);
  # Each voter's durable position according to the candidate's log. A voter that lacks the position
  # was rolled back and may have forgotten votes.
  diskId @5 :UInt64;           # The id of the candidate's data directory, echoed in the reply.
}

struct VoteReply {
  granted @0 :Bool;
  preVote @1 :Bool;
  forEpoch @2 :UInt64;       # The epoch for which the vote was requested.
  uncertain @3 :Bool;           # True if the voter may have lost acknowledged entries.
  candidateDiskId @4 :UInt64;
  # The disk id from the request. A candidate ignores votes for a previous data directory.
  timeMillis @5 :Int64;
  # The voter's group time, or 0 if the voter has not received the time since starting.
  wallMillis @6 :Int64;      # The voter's wall clock time.
}

struct DurablePosition {
  # A log entry that is known to have been durable on a node's disk. Used to detect disk rollbacks.
  node @0 :UInt64;
  index @1 :UInt64;
  epoch @2 :UInt64;
}

# Raft's AppendEntries (thesis, 3.5), sent by the leader. A request without entries is a heartbeat.
struct AppendRequest {
  previousIndex @0 :UInt64;
  previousEpoch @1 :UInt64;
  commit @2 :UInt64;
  round @3 :UInt64;
  # The heartbeat round, echoed in the reply. An echo from a majority confirms the leadership for
  # reads that arrived before the round was sent.
  entries @4 :List(Data);
  # Each element is a LogEntry as a Cap'n Proto stream message, exactly as stored in the log.
  quiesce @5 :Bool;  # True if the group is idle and the leader proposes to stop sending heartbeats.
  witness @6 :Bool;  # True if the receiver is a witness, so the entries contain no record data.
  durablePositions @7 :List(DurablePosition);
  # In heartbeats: each follower's durable position. A follower that lacks the position has lost
  # acknowledged entries.
  timeMillis @8 :Int64;      # The leader's group time.
  voters @9 :List(UInt64);
  # In heartbeats during a move. A replica with an empty disk cannot tell whether it is a voter.
  cannotCommit @10 :Bool;    # True if too few voters acknowledge the leader's entries.
  snapshotTurn @11 :UInt64;  # The node whose replica may start a snapshot now, or 0.
}

struct AppendReply {
  match @0 :UInt64;  # The follower's log is durable and matches the leader's log up to this index.
  round @1 :UInt64;
  rejected @2 :Bool;
  # True if the follower did not accept the request, usually after a failed consistency check.
  rejectHint @3 :UInt64;  # If rejected: the index from which the leader should resend entries.
  diskFull @4 :Bool;             # True if the follower's disk is full.
  diskId @5 :UInt64;           # The id of the follower's data directory.
  recovering @6 :Bool;       # True if the follower lost data and does not count toward quorums.
  requestsAdmission @7 :Bool;
  # While recovering: true if the follower asks to be readmitted after catching up.
  votesIntact @8 :Bool;
  # While recovering: true if the follower may have lost recent entries, but no votes.
  leaseGrantMicros @9 :UInt32;
  # The read lease grant: the follower will not vote for this long, measured on the follower's clock
  # from the arrival of the request for `round`.
  quiescent @10 :Bool;
  # True if the follower agrees to quiesce and rely on the node's heartbeat monitor.
  incarnation @11 :UInt64;  # A random id that changes each time the follower's store is opened.
  lastVoteIntact @12 :Bool;
  # True if the follower quarantined its log but kept its last vote, despite a new disk id.
  addedAt @13 :UInt64;
  # Set by a follower that is not a voter: the assignment version that has added the replica.
  backlogged @14 :Bool;
  # True if the follower has no memory for further entries until its disk has caught up.
  wantsSnapshotTurn @15 :Bool;  # True while the follower's own snapshot is due or in progress.
  prefersToFollow @16 :Bool;
  # True while the follower's node has yet to check partition_by() on the keys of other partitions.
}

struct TimeoutNow {
  # Sent by the leader to make a follower start an election immediately (leadership transfer;
  # thesis, 3.10).
  pinned @0 :Bool;
  # True if an operator chose the receiver, which exempts the new leader from leader balancing.
  timeMillis @1 :Int64;      # The leader's group time.
}

struct ReadIndex {
  # Sent by a follower to obtain the leader's commit index for follower reads (thesis, 6.4).
  nonce @0 :UInt64;          # Echoed in the reply.
}

struct ReadIndexReply {
  # Sent by the leader after confirming its leadership following the arrival of a ReadIndex.
  nonce @0 :UInt64;
  index @1 :UInt64;
  # A committed index that covers every write committed before the request arrived.
  timeMillis @2 :Int64;      # The group time at which the request arrived.
}

struct TransferRequest {
  # An operator's request to transfer leadership to `node`. Any node of the cluster may send it.
  node @0 :UInt64;
}

struct TransferReply {
  started @0 :Bool;            # True if the transfer has started. The transfer may still fail.
  reason @1 :Text;              # If not started: the reason for the rejection.
}

struct RecoveryStateRequest {
  # Asks for a replica's recovery state. Sent by a replica with an empty data directory to learn
  # whether the group exists, and by a candidate that cannot win an election.
  diskId @0 :UInt64;
  # The id of the sender's data directory, or of its confirming poll. The reply echoes it.
}

struct RecoveryStateReply {
  kind @0 :UInt8;            # The recovery kind: 1 fresh, 2 recovering, 3 member.
  diskId @1 :UInt64;
  initialMembers @2 :List(InitialMember);
  requesterDiskId @3 :UInt64;
  # The disk id from the request. The requester ignores replies for a previous data directory.

  struct InitialMember {
    node @0 :UInt64;
    diskId @1 :UInt64;
  }
}

struct Admitted {
  # Sent by the leader to a recovering replica that has caught up and counts toward quorums again.
  diskId @0 :UInt64;           # The disk id with which the replica requested admission.
  initialMembers @1 :List(RecoveryStateReply.InitialMember);
}

# One entry of the Raft log: the effects of one batch of requests.
struct LogEntry {
  index @0 :UInt64;
  epoch @1 :UInt64;
  changes @2 :List(Change);
  outcomes @3 :List(RequestOutcome);
  sessions @4 :List(SessionUpdate);
  createdMillis @5 :Int64;      # The group time at which the leader created the entry.
  leader @6 :UInt64;         # The node that created the entry.
  asyncRequests @7 :List(AsyncRequest);
  members @8 :List(GroupMember);
  # The group configuration from this entry onward. Empty if the membership is unchanged.
  durableMarks @9 :List(DurableMark);  # Durable log positions of members, for rollback detection.
  assignmentVersion @10 :UInt64;
  # With `members`: the newest version of the partition's assignment that the group has followed.
  idempotencySeconds @11 :UInt32 = 0xffffffff;
  # The leader's `idempotency_seconds`, which applies to the keys of this entry (client_sessions.hpp).
  idempotencyBytes @12 :UInt32 = 0xffffffff;  # Not used.
}

struct DurableMark {
  # Records how far a node's log was durable, to detect disk rollbacks (rollback_detector.hpp).
  node @0 :UInt64;
  incarnation @1 :UInt64;
  announcedIndex @2 :UInt64;          # The index of the entry that first announced `incarnation`.
  index @3 :UInt64;          # The index of an entry that was durable on the node's disk.
  epoch @4 :UInt64;
}

struct GroupMember {
  node @0 :UInt64;
  name @1 :Text;
  reserved @2 :Text;
  kind @3 :UInt8;            # 1 voter, 2 learner, 3 witness, 4 learner that will become a witness.
}

struct AsyncRequest {
  # A request that may be acknowledged before a majority has the entry. Stored for the loss journal.
  outcomeIndex @0 :UInt32;        # The request's position in the entry's `outcomes`.
  changesBegin @1 :UInt32;
  # The request's changes are [changesBegin, changesEnd) of the entry's `changes`.
  changesEnd @2 :UInt32;
  type @3 :UInt64;           # The Cap'n Proto type id of the request.
  body @4 :Data;
  # The request as a Cap'n Proto stream message, without the byte range that the request shares with
  # one of the entry's changes.
  sharedBodyOffset @5 :UInt32;     # The offset in `body` at which the shared range was removed.
  sharedSize @6 :UInt32;   # The length of the shared range, or 0 if no range was removed.
  sharedChangeIndex @7 :UInt32;
  # The position in `changes` of the change that contains the shared range.
  sharedValueOffset @8 :UInt32;   # The offset of the shared range in that change's value.
}

struct Change {
  key @0 :Data;
  union {
    value @1 :Data;          # The whole record as a Cap'n Proto stream message.
    erased @2 :Void;
    cleared @3 :Void;        # Erases every record of the partition. `key` is empty.
  }
}

struct RequestOutcome {
  # The reply to an executed request, stored so that a retry is not executed again.
  session @0 :UInt64;
  sequence @1 :UInt64;
  reply @2 :Data;
}

struct SessionUpdate {
  # Opens a client session, or records that the client has received all replies below `firstOpen`.
  session @0 :UInt64;
  firstOpen @1 :UInt64;
}
