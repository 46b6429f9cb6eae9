@0xa97c20e5f3b8164d;
# Leader-follower replication (Raft; Ongaro's thesis, chapters 3, 4, 9, 10). The epoch (term) of
# each message is in its envelope.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::message");

struct VoteRequest {
  lastIndex @0 :UInt64;
  lastEpoch @1 :UInt64;
  preVote @2 :Bool;          # would you vote for me in this epoch? changes nothing (thesis 9.6)
  transfer @3 :Bool;         # the leader asked for this election (thesis 3.10)
  durablePositions @4 :List(DurablePosition);     # by the candidate's log: who lacks it has forgotten votes, too
  diskId @5 :UInt64;           # number of the candidate's data directory; echoed
}

struct VoteReply {
  granted @0 :Bool;
  preVote @1 :Bool;
  forEpoch @2 :UInt64;       # the epoch that was asked for
  uncertain @3 :Bool;           # the voter may have forgotten what it acknowledged
  candidateDiskId @4 :UInt64;          # the directory that asked: a vote for a former one counts for nothing
  timeMillis @5 :Int64;      # the group's time, as the voter knows it; 0: it has not heard it since it started
  wallMillis @6 :Int64;      # what the voter's wall clock shows
}

struct DurablePosition {             # the disk of this node has had this entry
  node @0 :UInt64;
  index @1 :UInt64;
  epoch @2 :UInt64;
}

struct AppendRequest {
  previousIndex @0 :UInt64;
  previousEpoch @1 :UInt64;
  commit @2 :UInt64;
  round @3 :UInt64;          # echoed: confirms leadership to reads that began before it was sent
  entries @4 :List(Data);    # each a LogEntry as a Cap'n Proto stream message, as in the log
  quiesce @5 :Bool;            # nothing is under way: agree, and there are no beats until something is
  witness @6 :Bool;          # the receiver is one: the entries are without what they write
  durablePositions @7 :List(DurablePosition);     # in beats: who lacks it has lost what it acknowledged
  timeMillis @8 :Int64;      # the group's time
}

struct AppendReply {
  match @0 :UInt64;          # durable here and equal to the leader's log up to this index
  round @1 :UInt64;
  rejected @2 :Bool;          # the previous entry was not there
  rejectHint @3 :UInt64;           # refused: try from here
  diskFull @4 :Bool;             # no space on this disk
  diskId @5 :UInt64;           # number of this replica's data directory
  recovering @6 :Bool;       # it lost its former directory: counts for nothing
  requestsAdmission @7 :Bool;             # recovering: wants to be admitted once it has caught up
  votesIntact @8 :Bool;       # recovering: only the newest of its entries may be lost
  leaseGrantMicros @9 :UInt32;  # by its clock, from when the request of `round` came: it votes for nobody else
  quiescent @10 :Bool;           # it agrees, and relies on its node's heartbeat monitor
  incarnation @11 :UInt64;           # another number each time that the replica is opened
  lastVoteIntact @12 :Bool; # though its directory has a new number: it set its log aside, and not its vote
}

struct TimeoutNow {             # the leader hands over: start an election at once (thesis 3.10)
  pinned @0 :Bool;           # an operator wants this node to lead: it stays leader
  timeMillis @1 :Int64;      # the group's time
}

struct ReadIndex {           # a follower asks its leader how far the group is, for reads that it answers itself
  nonce @0 :UInt64;          # echoed
}

struct ReadIndexReply {      # sent once this leadership was confirmed after the question came
  nonce @0 :UInt64;
  index @1 :UInt64;          # all that was committed then is up to here, and this is committed
  timeMillis @2 :Int64;      # the group's time when the question came
}

struct TransferRequest {     # an operator wants that node to lead; to the leader's seat, on its own node
  node @0 :UInt64;
  nonce @1 :UInt64;         # echoed
}

struct TransferReply {
  nonce @0 :UInt64;
  started @1 :Bool;            # it is asked to lead; who leads then tells whether it does
  reason @2 :Text;              # not begun
}

struct SnapshotChunk {       # a part of the leader's newest snapshot; without bytes: how far are you?
  index @0 :UInt64;          # what the snapshot covers: up to this entry,
  entryEpoch @1 :UInt64;     # which is of this epoch
  salt @2 :UInt64;           # tells snapshots of the same index apart
  totalBytes @3 :UInt64;          # bytes
  offset @4 :UInt64;
  bytes @5 :Data;
  checksum @6 :UInt64;          # XXH3 of the bytes, seeded by salt and offset
  witness @7 :Bool;          # the receiver is one: the snapshot is without records
}

struct SnapshotReply {
  index @0 :UInt64;
  salt @1 :UInt64;
  offset @2 :UInt64;         # durable here up to it: go on from there
  finished @3 :Bool;         # installed, or not needed (any more)
  corrupted @4 :Bool;          # it was whole and did not verify
}

struct RecoveryStateRequest {       # from a replica on an empty directory: does the group exist?
  diskId @0 :UInt64;           # number of that directory; echoed
}

struct RecoveryStateReply {
  kind @0 :UInt8;            # 1 fresh, 2 recovering, 3 member
  diskId @1 :UInt64;
  initialMembers @2 :List(InitialMember);
  requesterDiskId @3 :UInt64;          # the directory that asked: an answer to a former one counts for nothing

  struct InitialMember {
    node @0 :UInt64;
    diskId @1 :UInt64;
  }
}

struct Admitted {            # to a recovering replica: it has caught up, and counts again
  diskId @0 :UInt64;           # that it had when it asked
}

struct LogEntry {
  index @0 :UInt64;
  epoch @1 :UInt64;
  changes @2 :List(Change);
  outcomes @3 :List(RequestOutcome);
  sessions @4 :List(SessionUpdate);
  createdMillis @5 :Int64;      # the group's time when the leader made the entry
  leader @6 :UInt64;         # the node that made it
  asyncRequests @7 :List(AsyncRequest);
  members @8 :List(GroupMember);  # the group's members from this entry on; empty: as before
  durableMarks @9 :List(DurableMark);  # how far some of their disks have got
}

struct DurableMark {            # see rollback_detector.hpp
  node @0 :UInt64;
  incarnation @1 :UInt64;
  announcedIndex @2 :UInt64;          # the entry that named this run first
  index @3 :UInt64;          # this entry was on the disk
  epoch @4 :UInt64;
}

struct GroupMember {
  node @0 :UInt64;
  name @1 :Text;
  address @2 :Text;          # for links between nodes; empty: as the configuration files say
  kind @3 :UInt8;            # 1 voter, 2 learner, 3 witness, 4 a learner that is to be a witness
}

struct AsyncRequest {        # may be answered before a majority has it: kept for the loss journal
  outcomeIndex @0 :UInt32;        # its place in `outcomes`
  changesBegin @1 :UInt32;   # what it changed: [begin, end) of `changes`
  changesEnd @2 :UInt32;
  type @3 :UInt64;           # capnp type id of the request
  body @4 :Data;             # as a Cap'n Proto stream message, without what one of its changes repeats:
  sharedBodyOffset @5 :UInt32;     # from here in the body,
  sharedSize @6 :UInt32;   # so many bytes; 0: nothing
  sharedChangeIndex @7 :UInt32; # are those of this one of `changes`,
  sharedValueOffset @8 :UInt32;   # from here in its value
}

struct Change {
  key @0 :Data;
  union {
    value @1 :Data;          # the whole record as a Cap'n Proto stream message
    erased @2 :Void;
    cleared @3 :Void;        # every record of the partition; key is empty
  }
}

struct RequestOutcome {      # so that a retry is answered, not executed
  session @0 :UInt64;
  sequence @1 :UInt64;
  reply @2 :Data;
}

struct SessionUpdate {         # a session was opened, or its client has its answers below firstOpen
  session @0 :UInt64;
  firstOpen @1 :UInt64;
}
