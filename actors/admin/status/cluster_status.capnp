@0x9b1d6ef2a0c47358;
# The status document of a cluster, which the dashboard and the commands read. The JSON keys are given
# by $Json.name. A Float64 is null in JSON if the figure is not known. Times are milliseconds since the
# Unix epoch.

using Cxx = import "/capnp/c++.capnp";
using Json = import "/capnp/compat/json.capnp";
using NodeStatus = import "/messages/status.capnp".NodeStatus;
$Cxx.namespace("understudy::message");

struct ClusterStatus {       # The response to GET /api/v1/cluster, and the output of `status --json`.
  cluster @0 :Text;
  nodes @1 :List(Node);
  node @2 :Text;             # The node that has collected the reports.
  timeMillis @3 :Int64 $Json.name("time_ms");
  canOperate @4 :Bool $Json.name("can_operate");  # True if the client has the role `operate`.
  verdict @5 :Finding;       # The most severe of `findings`, with the first one as its cause.
  findings @6 :List(Finding);
  services @7 :List(Service);
  membership @8 :NodeList;
  availability @9 :Availability;
  instances @14 :List(Instance);  # Of the actors that run on each node, ordered by actor.

  # The history. Absent with ?status=true.
  requests @10 :Requests;
  outages @11 :List(Outage);
  events @12 :List(Event);
  timeline @13 :List(Phase);

  struct Finding {           # See runtime/node/findings/finding.hpp.
    level @0 :Text;          # healthy | degraded | unavailable
    reason @1 :Text;
    nextStep @2 :Text $Json.name("next_step");
    code @3 :Text;           # Stable, unlike the two texts.
    nodes @4 :List(Text);    # The nodes that need attention or, for a link, that have noticed the fault.
  }

  struct Node {
    # Only with ?status=true. The command `status` asks a node itself if the document lacks its status.
    node @0 :Text;           # Equals `name`.
    reachable @1 :Bool;      # True if the node has reported its status.
    error @2 :Text;          # Why the command cannot reach the node.
    status @3 :NodeStatus;   # As in GET /api/v1/status?partitions=true.
    foreign @4 :Bool;        # True if the node belongs to another cluster with the same name.

    name @5 :Text;
    state @6 :Text;          # up | silent | unreachable
    member @7 :Bool;         # False if no service uses the node, for example after a drain.
    stale @8 :Bool;          # True if the node has no current report.
    url @9 :Text;            # The address of the node's dashboard.
    lastContactMillis @10 :Float64 = nan $Json.name("last_contact_ms");
    dialError @11 :Text $Json.name("dial_error");

    # From the node's last report.
    reportAgeMillis @12 :Float64 = nan $Json.name("report_age_ms");
    version @13 :Text;
    applicationVersion @14 :Text $Json.name("application_version");
    uptimeMillis @15 :Float64 = nan $Json.name("uptime_ms");
    memory @16 :NodeStatus.Usage;
    descriptors @17 :NodeStatus.Usage;
    disk @18 :NodeStatus.Usage;
    clockOffsetMillis @19 :Float64 = nan $Json.name("clock_offset_ms");
    actors @20 :List(Actor);   # The supervision tree in preorder.
    times @21 :NodeStatus.Times;

    accessDenied @22 :Bool $Json.name("access_denied");  # True if `error` is a refused login or right.
  }

  struct Actor {
    name @0 :Text;
    depth @1 :UInt8;
    running @2 :Bool;
    restarts @3 :UInt64;
    lastFailure @4 :Text $Json.name("last_failure");
    omittedChildren @5 :UInt32 $Json.name("omitted_children");
  }

  struct Service {
    name @0 :Text;
    kind @1 :Text;             # A replication pattern, or singleton | address
    levels @2 :List(Text);     # The health of each partition.
    leaders @3 :List(Text);    # The leader of each partition, or an empty string.
    replicas @4 :List(Replicas);
    lostWrites @5 :UInt64 $Json.name("lost_writes");
    conflicts @6 :UInt64;
    addresses @7 :List(Text);
    outbox @8 :NodeStatus.Outbox;  # The sum of all partitions, each counted once.
  }

  struct Replicas {            # The replicas of one service on one node.
    node @0 :Text;
    roles @1 :List(Text);      # By partition.
    lagEntries @2 :List(UInt64) $Json.name("lag_entries");  # By partition.
    behind @3 :List(UInt32);   # The partitions whose replica is starting, recovering or lagging.
    moving @4 :List(UInt32);   # The partitions whose replica a move adds or removes.
  }

  struct Instance {
    actor @0 :Text;
    node @1 :Text;
    health @2 :Text;           # See NodeStatus.Instance.
    requests @3 :UInt64;       # Of all callers.
    percent @4 :Float64;       # The share of the actor's requests.
  }

  struct Availability {
    lastMinute @0 :Share $Json.name("last_minute");
    lastFiveMinutes @1 :Share $Json.name("last_5_minutes");
    sinceStart @2 :Share $Json.name("since_start");
    startMillis @3 :Int64 $Json.name("start_ms");
  }

  struct Share {               # The share of the requests of a period that were answered.
    requests @0 :UInt64;
    answered @1 :UInt64;
    percent @2 :Float64 = nan;
    p50Micros @3 :Float64 = nan $Json.name("p50_us");
    p99Micros @4 :Float64 = nan $Json.name("p99_us");
    open @5 :UInt64;           # The accepted requests that still lack their late reply. Not in `answered`.
  }

  struct Requests {
    firstSecond @0 :Int64 $Json.name("first_second");
    all @1 :Series;
    types @2 :List(Series);    # The most frequent request types.
  }

  struct Series {              # Each list has one element per second.
    service @0 :Text;
    type @1 :Text;
    done @2 :List(UInt64);     # One list for each request_result.
    rejected @3 :List(UInt64);
    unavailable @4 :List(UInt64);
    unknown @5 :List(UInt64);
    error @6 :List(UInt64);
    p50Micros @7 :List(Float64) $Json.name("p50_us");
    p99Micros @8 :List(Float64) $Json.name("p99_us");
    window @9 :Share;
  }

  struct Outage {
    service @0 :Text;
    startMillis @1 :Int64 $Json.name("start_ms");
    lengthMillis @2 :Int64 $Json.name("length_ms");
    ongoing @3 :Bool;
    partitions @4 :UInt32;
    cause @5 :Text;
    seenBy @6 :List(Text) $Json.name("seen_by");
  }

  struct Event {
    timeMillis @0 :Int64 $Json.name("time_ms");
    node @1 :Text;
    kind @2 :Text;
    text @3 :Text;
  }

  struct Phase {               # A period in which no node has failed, returned, or changed its role.
    startMillis @0 :Int64 $Json.name("start_ms");
    nodes @1 :List(Lane);

    struct Lane {
      name @0 :Text;
      reachable @1 :Bool;
      leads @2 :UInt32;        # The partitions that the node leads.
      holds @3 :UInt32;        # The singletons and virtual addresses that the node holds.
    }
  }
}

struct NodeList {            # The output of `nodes --json`. GET /api/v1/nodes returns only this part.
  cluster @0 :Text;
  node @1 :Text;             # The node whose view the list shows.
  viewVersion @2 :UInt64 $Json.name("view_version");
  controller @3 :Text;       # Empty if no controller is known.
  pauseReason @4 :Text $Json.name("pause_reason");  # Why necessary moves wait, or empty.
  nodes @5 :List(Node);
  moves @6 :List(Move);
  notes @7 :List(Text);

  struct Node {
    name @0 :Text;
    state @1 :Text;          # up | silent | unreachable
    membership @2 :Text;     # active | draining | drained | leaving
    zone @3 :Text;
    host @4 :Text;
    weight @5 :UInt32;
    address @6 :Text;
    admin @7 :Text;
    replicas @8 :UInt32;     # The partitions of services that the node stores, receives or hands over.
    leaders @9 :UInt32;      # The leader-follower partitions that the node leads.
    inMetadataGroup @10 :Bool $Json.name("in_metadata_group");
    rebuildInMillis @11 :Int64 $Json.name("rebuild_in_ms");
    # The time until the replicas of an unreachable node are rebuilt on other nodes, or else -1.
    witness @12 :Bool;       # True if the node votes, but stores no records.
  }

  struct Move {
    group @0 :Text;          # A service, a singleton, a group of addresses, or "_metadata".
    partition @1 :UInt32;
    from @2 :Text;           # Empty if the move only adds a replica.
    to @3 :Text;             # Empty if the move only removes a replica.
    step @4 :Text;           # copying | switching | handing over | recovering
    percent @5 :UInt8;       # The share of the data that has been copied.
    waitsFor @6 :Text $Json.name("waits_for");
  }
}
