@0xd3a41c7be5f09a62;
# The messages with which the dashboard actor of one node collects the reports of all nodes.
# Times are wall-clock times of the reporting node, in seconds or milliseconds since the Unix epoch.

using Cxx = import "/capnp/c++.capnp";
using NodeStatus = import "/messages/status.capnp".NodeStatus;
$Cxx.namespace("understudy::message");

struct ReportCursor {
  # The position up to which a collector has the requests and events of one start of a node.
  incarnation @0 :UInt64;
  second @1 :Int64;          # The first second whose requests the collector lacks.
  event @2 :UInt64;          # The number of the last event that the collector has.
}

struct ReportRequest {       # The receiver replies with NodeReport.
  cursor @0 :ReportCursor;
}

struct NodeReport {
  from @0 :ReportCursor;
  # The start of `requests` and `events`: the request's cursor, or zeros if the node has restarted.
  to @1 :ReportCursor;       # The cursor for the next request.
  wallMillis @2 :Int64;
  startedMillis @3 :Int64;
  status @4 :NodeStatus;
  totals @5 :List(UInt64);   # The requests since the start, indexed by request_result.
  requests @6 :List(Requests);
  events @7 :List(Event);
  outages @8 :List(Outage);
  actors @9 :List(Actor);   # The supervision tree in preorder.
  conflicts @10 :List(Conflicts);
  opened @11 :UInt64;        # Since the start, like `closed`. See request_stats.
  closed @12 :UInt64;

  struct Requests {
    # The requests of one type in one complete second.
    second @0 :Int64;
    service @1 :Text;
    type @2 :Text;
    results @3 :List(UInt32);  # Indexed by request_result.
    latency @4 :List(UInt32);  # The buckets of latency_histogram.
    opened @5 :UInt32;
    closed @6 :UInt32;
  }

  struct Event {
    wallMillis @0 :Int64;
    kind @1 :Text;
    text @2 :Text;
  }

  struct Outage {
    service @0 :Text;
    startMillis @1 :Int64;
    endMillis @2 :Int64;       # 0 while the outage lasts.
    partitions @3 :UInt32;
    cause @4 :Text;
  }

  struct Actor {
    name @0 :Text;
    depth @1 :UInt8;           # 0 for a child of the root supervisor.
    running @2 :Bool;
    restarts @3 :UInt64;
    lastFailure @4 :Text;
    omittedChildren @5 :UInt32;  # The children that the report omits because of its size.
  }

  struct Conflicts {
    service @0 :Text;
    count @1 :UInt64;          # Since the start of the node.
  }
}
