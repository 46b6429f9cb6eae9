@0xc15e9d7a40f2b386;
# The status of a node. GET /api/v1/status returns NodeStatus as JSON, with the keys given by
# $Json.name.

using Cxx = import "/capnp/c++.capnp";
using Json = import "/capnp/compat/json.capnp";
$Cxx.namespace("understudy::message");

struct NodeStatus {
  node @0 :Text;
  cluster @1 :Text;
  nodes @2 :List(Peer);
  services @3 :List(ServiceStatus);
  version @4 :Text;
  uptimeMillis @5 :UInt64 $Json.name("uptime_ms");
  backends @6 :List(Backend);  # The health-checked backends, if the program has any.
  clusterId @7 :Text $Json.name("cluster_id");
  # Distinguishes clusters with the same name. Absent until the node has learned the id.
  certificate @8 :Certificate;  # Absent if the node does not use TLS.
  outboxes @9 :List(Outbox);   # One element for each service with entities.
  parkedTasks @10 :List(Text) $Json.name("parked_tasks");
  # The periodic tasks that no longer run, because they crashed two nodes.
  applicationVersion @11 :Text $Json.name("application_version");
  # The version of the program (app::version). `version` is the version of the framework.
  memory @12 :Usage;           # In bytes. Absent if the node has no memory limit.
  descriptors @13 :Usage;      # The open file descriptors of the process.
  disk @14 :Usage;             # In bytes: the file system of the data directory.
  viewVersion @15 :UInt64 $Json.name("view_version");  # The version of the node's cluster view.
  controller @16 :Text;        # The leader of the metadata group. Absent if no leader is known.
  restartKeys @17 :List(Text) $Json.name("restart_keys");
  # The keys of the shared settings that have changed, and take effect when the node restarts.
  settingsOutdated @18 :Bool $Json.name("settings_outdated");  # True if there are such keys.
  metadata @19 :ServiceStatus;  # With ?partitions=true: the node's replica of the metadata group.
  notices @20 :List(Notice);
  receiversDigest @21 :Text $Json.name("receivers_digest");
  # Equal on the nodes whose programs have the same entity types, effects and handlers.
  recentlyHeard @22 :List(Text) $Json.name("recently_heard");
  # The suspected peers whose silence is too short to tell a lost node from a link that comes and goes.
  failing @23 :List(FailingGroup);  # Absent if no request through this node has failed lately.
  stoppingSinceMillis @24 :Int64 $Json.name("stopping_since_ms");  # A wall-clock time, or 0.
  instances @25 :List(Instance);
  # Of the actors that run on each node: this node's own instances, and those that it has lately
  # chosen for a call or avoids. Absent if the program has no such actor.
  machine @26 :Text;           # From the variable UNDERSTUDY_MACHINE. Absent without it.

  struct Instance {
    actor @0 :Text;
    node @1 :Text;
    health @2 :Text;         # healthy | ejected | draining | starting | down | unreachable
    requests @3 :UInt64;     # The calls to any instance that it has handled in the last 10 to 20 s.
  }

  struct FailingGroup {
    name @0 :Text;           # The service, with the partition if there are several.
    error @1 :Text;          # The last error. Only the first groups of the list have one.
    lacksRoom @2 :Bool $Json.name("lacks_room");  # True if that error is a refusal for lack of room.
    unserved @3 :Bool;       # True if the writes keep failing without any response.
  }

  struct Notice {
    # A condition that only this node knows of, such as a stuck move on the controller.
    reason @0 :Text;
    nextStep @1 :Text $Json.name("next_step");
    isWarning @2 :Bool $Json.name("is_warning");  # A warning leaves the cluster healthy.
    code @3 :Text;           # With `nodes` and `values`, lets the receiver merge equal findings.
    nodes @4 :List(Text);
    values @5 :List(Text);
  }

  struct Usage {
    # The use of a limited resource.
    used @0 :UInt64;
    limit @1 :UInt64;
    exhausted @2 :Bool;        # True while the node rejects work for lack of the resource.
    holders @3 :List(Holder);  # Only for memory: the records and the buffers that are not empty.

    struct Holder {
      name @0 :Text;
      bytes @1 :UInt64;
    }
  }

  struct Outbox {
    # The background work in this node's replicas of one service.
    service @0 :Text;
    messages @1 :UInt64;       # The undelivered messages and unfinished effects.
    bytes @2 :UInt64;
    oldestMillis @3 :UInt64 $Json.name("oldest_ms");  # The age of the oldest of these messages.
    timers @4 :UInt64;
    deadLetters @5 :UInt64 $Json.name("dead_letters");
    blocked @6 :Text;          # Why a delivery by this node is waiting. Absent if none is waiting.
    partition @7 :UInt32;      # Only within `perPartition`.
    perPartition @8 :List(Outbox) $Json.name("per_partition");
    # The partitions that have any work, if requested with ?partitions=true.
    types @9 :List(PendingType);  # Up to 16: unknown types first, then the largest backlogs.
    unknownEntityTypes @10 :List(Text) $Json.name("unknown_entity_types");
    # The types of stored entities that this node's program lacks.
    parkRules @11 :List(StandingRule) $Json.name("park_rules");  # Up to 16.
    missingSteps @12 :List(MissingStep) $Json.name("missing_steps");  # Absent if there is none.
    keptReplies @13 :UInt64 $Json.name("kept_replies");  # Late replies that a client may still fetch.
    keptReplyBytes @14 :UInt64 $Json.name("kept_reply_bytes");
  }

  struct MissingStep {
    # A step that unfinished flows in this node's replicas need, and that its program lacks.
    entity @0 :Text;
    step @1 :Text;
    flows @2 :UInt64;
  }

  struct Certificate {
    expires @0 :Text;
    # The time at which the node's certificate or its issuer expires, in the format of RFC 3339.
    secondsLeft @1 :Int64 $Json.name("seconds_left");  # Negative after the expiry.
    warning @2 :Text;
    # Empty, unless the certificate expires soon or the node has rejected new certificate files.
  }

  struct Peer {
    name @0 :Text;
    state @1 :Text;          # alive | suspected | unknown
    lastContactMillis @2 :Int64 $Json.name("last_contact_ms");
    # The time since the peer's last heartbeat, or -1 if no heartbeat has arrived.
    foreign @3 :Text;
    # The reason why a node with this name is rejected as belonging to another cluster. Otherwise
    # empty.
    clockOffsetMillis @4 :Int64 $Json.name("clock_offset_ms");
    # The offset of the peer's wall clock from the other nodes' clocks. Positive if the peer is
    # ahead.
    dialError @5 :Text $Json.name("dial_error");
    # The address and the error of the last failed connection attempt. Absent while connected.
    times @6 :Times;         # Absent until a time has been measured.
  }

  struct Times {             # A time of 0 has not been measured yet.
    roundTripMicros @0 :UInt32 $Json.name("round_trip_us");
    # From the reporting node to the peer. In the node's own entry, to the nearest majority.
    syncMicros @1 :UInt32 $Json.name("sync_us");
  }
}

struct PendingType {
  # The pending work of one kind, receiver and message type.
  kind @0 :Text;             # message | answer | timer | effect | request
  service @1 :Text;          # The receiver's service.
  receiver @2 :Text;
  type @3 :Text;             # The name, or @0x and the type id if the program lacks the type.
  count @4 :UInt64;
  oldestMillis @5 :UInt64 $Json.name("oldest_ms");  # The time since the oldest was created.
  unknown @6 :Bool;          # True if the program has no handler, and no rule parks the work.
}

struct StandingRule {
  # A rule of `pending park`.
  service @0 :Text;
  receiver @1 :Text;
  type @2 :Text;             # Empty for all types.
  key @3 :Text;              # Empty for all keys.
  discards @4 :Bool;
  partial @5 :Bool;          # True if only some partitions have the rule. Not set in the status.
}

struct Backend {
  name @0 :Text;
  state @1 :Text;            # up | down, by majority vote of all nodes.
  local @2 :Text;              # up | down | unknown, by this node's own health check.
  votesUp @3 :UInt32 $Json.name("votes_up");
  votesDown @4 :UInt32 $Json.name("votes_down");
  reason @5 :Text;              # The failure that this node's own health check reported.
  serves @6 :List(Text);     # The DNS names whose answers list the backend.
  failsOpen @7 :Bool $Json.name("fails_open");
  # True if a name without a live backend is answered with all its backends, not with SERVFAIL.
}

enum Role {
  # The state of a replica, or of a member of an active-passive group.
  unknown @0;      # The replica does not respond.
  partitioned @1;  # The status is the summary of several partitions.

  bootstrap @2;    # Raft: the data directory is empty, and the group may not exist yet.
  follower @3;
  candidate @4;    # Raft and active-passive: the node campaigns in an election.
  leader @5;       # Raft and leader-leader.
  witness @6;      # Raft: a voter that stores no records. Active-passive: it only grants leases.
  recovering @7;   # Raft: the replica has lost data, and does not count toward quorums yet.

  opening @8;      # Multi-writer: the replica loads its log.
  damaged @9;      # Multi-writer: the log is corrupted, and no peer with data is reachable yet.
  catchingUp @10 $Json.name("catching up");
  replica @11;     # Leaderless: the replica serves requests.
  proxy @12;       # The node stores no replica of the partition, and forwards requests.
  rejecting @13;   # Leaderless: too few replicas are available for the service's quorums.

  active @14;      # Active-passive.
  passive @15;
  ineligible @16;  # Active-passive: the node must not become active.
  draining @17;    # Retired.

  joining @18;     # Multi-writer: a move copies the partition to this node.
  retiring @19;    # Multi-writer: the replica hands over its entries before it is deleted.
  frozen @20;      # Raft: the replica does not vote while `recover` selects the best log.
}

struct Condition {
  # What the state of a replica means for requests and quorums, in the same terms for every pattern.
  # /readyz and the verdict decide by the condition. The role is only for display.
  service @0 :Service;
  vote @1 :Vote;
  cause @2 :Cause;           # Why the replica does not serve, or why its vote is not current.
  readQuorum @3 :UInt16 $Json.name("read_quorum");
  writeQuorum @4 :UInt16 $Json.name("write_quorum");
  # With several writers, the replicas that a request with the default levels needs. Otherwise 0.

  enum Service {             # What happens to a request that enters at this node.
    unknown @0;              # The replica does not respond.
    serves @1;               # The replica executes the request.
    forwards @2;             # Another node executes it. `leader` names that node, if it is known.
    waits @3;                # The request waits, as during an ordinary election.
    refuses @4;              # The request fails.
  }

  enum Vote {                # Whether a quorum can count on this replica.
    unknown @0;              # The replica does not know yet whether it votes.
    none @1;                 # No quorum depends on the replica.
    current @2;
    behind @3;               # The replica counts, but lacks entries, so a quorum would wait for it.
    lost @4;                 # The replica may have lost entries, and counts once it has caught up.
    abstains @5;             # A granter with an empty disk, until it has asked all other granters.
  }

  enum Cause {
    none @0;
    opening @1;              # The replica loads its files, or waits for the cluster view.
    catchingUp @2 $Json.name("catching_up");
    diskFull @3 $Json.name("disk_full");
    noLeader @4 $Json.name("no_leader");
    noQuorum @5 $Json.name("no_quorum");          # Too few replicas respond.
    cannotCommit @6 $Json.name("cannot_commit");  # Too few replicas store the leader's entries.
    quorumLost @7 $Json.name("quorum_lost");      # Too many voters have lost their data.
    onlyCopyLost @8 $Json.name("only_copy_lost");
    recovery @9;             # The command `recover` has stopped the replica.
    frozen @10;              # By a backup.
    restoring @11;
    stopping @12;
    ineligible @13;          # The node could not hold the singleton or the virtual addresses.
  }
}

struct ServiceStatus {
  # The status of one replica, with the same fields for every replication pattern.
  name @0 :Text;
  role @1 :Role;
  epoch @2 :UInt64;
  leader @3 :Text;           # Empty if no leader is known.
  commitIndex @4 :UInt64 $Json.name("commit_index");
  appliedIndex @5 :UInt64 $Json.name("applied_index");
  lastIndex @6 :UInt64 $Json.name("last_index");
  records @7 :UInt64;
  replicas @8 :List(Replica);
  logBytes @9 :UInt64 $Json.name("log_bytes");
  logFirstIndex @10 :UInt64 $Json.name("log_first_index");
  snapshotIndex @11 :UInt64 $Json.name("snapshot_index");   # 0 if no snapshot exists yet.
  acknowledge @12 :Text;       # async | quorum | all
  lostWrites @13 :UInt64 $Json.name("lost_writes");
  # The number of lost writes in this node's loss journal that may have been acknowledged.
  lostWritesUnacknowledged @14 :UInt64 $Json.name("lost_writes_unacknowledged");
  lostWritesDropped @15 :UInt64 $Json.name("lost_writes_dropped");
  # The number of entries dropped because the loss journal reached its size limit.
  reason @16 :Text;
  # The reason why the group is unavailable or, for a virtual IP group, why the node has this role.
  addresses @17 :List(Text);   # The virtual IPs that the active node holds.
  members @18 :List(Member);   # The group's members as known to this replica.
  membersCommitted @19 :Bool $Json.name("members_committed");
  durability @20 :Text;        # fsync | interval
  syncIntervalMillis @21 :UInt64 $Json.name("sync_interval_ms");
  # With durability "interval", the maximum time until a write is synced.
  partition @22 :UInt32;       # The index of the partition that this status describes.
  partitions @23 :UInt32 = 1;
  # The service's partition count. The top-level status of a partitioned service sums the node's
  # replicas and reports the highest epoch.
  leaderPartitions @24 :UInt32 $Json.name("leader_partitions");  # Partitions that this node leads.
  leaderlessPartitions @25 :UInt32 $Json.name("leaderless_partitions");
  # In a summary, the number of partitions without a known leader.
  perPartition @26 :List(ServiceStatus) $Json.name("per_partition");
  # The status of each partition, if requested with ?partitions=true.
  diskFull @27 :Bool $Json.name("disk_full");
  # True if this node's disk is full. The node then rejects all writes except deletes.
  peerDisksFull @28 :Bool $Json.name("peer_disks_full");
  # With leaderless replication, true if so many other replicas have full disks that no majority has
  # space.
  caughtUp @29 :Bool $Json.name("caught_up");
  # True once the replica has caught up with its peers after its start. In a summary, true if all
  # replicas of the node have caught up.
  storedPartitions @30 :UInt32 $Json.name("stored_partitions");
  # In a summary, the number of partitions of which this node has a replica.
  lastEpoch @31 :UInt64 $Json.name("last_epoch");  # Raft: the epoch of the entry `lastIndex`.
  incomplete @32 :Bool;
  # Raft: true if the records come from a snapshot, and the entries that complete it are missing.
  # With several writers: true if the directory is new. For a granter: true if it grants no lease yet.
  electing @33 :Bool;        # Raft: true during the first seconds without a leader.
  cannotCommit @34 :Bool $Json.name("cannot_commit");
  # Raft: true if too few voters acknowledge the entries of the leader. `reason` names them.
  quorumLost @35 :Bool $Json.name("quorum_lost");
  # Raft: true if so many voters have lost their data that only the command `recover` helps.
  idempotencyBytes @36 :UInt64 $Json.name("idempotency_bytes");
  idempotencyOldestMillis @37 :UInt64 $Json.name("idempotency_oldest_ms");
  # The memory of the idempotency keys, and the age of the oldest key. 0 if there is no key.
  idempotencyEvictedAgeMillis @41 :UInt64 $Json.name("idempotency_evicted_age_ms");
  # Always 0, because no key is evicted.
  outdated @38 :Bool;
  # With several writers, true if the replica has been out of touch, and starts no task, timer or
  # effect until it has caught up.
  obstacle @39 :Text;
  # Virtual IP groups: why this node could not take over or, if it is active, does not serve yet.
  obstacleAdvice @40 :Text $Json.name("obstacle_advice");  # What the operator can do about it.
  condition @42 :Condition;  # Absent in a summary.

  struct Member {
    name @0 :Text;
    kind @1 :Text;             # voter | learner | witness | learner (witness)
    address @2 :Text;          # The address in the cluster view.
    priority @3 :UInt32 = 1;
    # The leader election priority in the cluster view.
  }

  struct Replica {
    node @0 :Text;
    matchIndex @1 :UInt64 $Json.name("match_index");
    lagEntries @2 :UInt64 $Json.name("lag_entries");
    snapshotPercent @3 :UInt32 $Json.name("snapshot_percent");
    # The progress of a snapshot transfer to the replica, or 0 if no transfer is running.
    inSync @4 :Bool $Json.name("in_sync");
    lagMillis @5 :UInt64 $Json.name("lag_ms");
    # The age of the oldest entry that the replica lacks.
    recovering @6 :Bool;
    # True if the replica has a new disk and does not count toward a quorum yet.
  }
}

struct StatusRequest {}      # Sent to a replica, which replies with ServiceStatus.
