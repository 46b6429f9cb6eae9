#pragma once
/// Accumulates the reports of all nodes at the node that serves the dashboard. The module performs
/// no I/O. A copy of a record is cheap, and another thread may read the copy.
///
/// Each request and each event is added once, even if reports arrive twice or out of order. The
/// requests, events and outages of a node remain after the node has failed or restarted. Reports
/// are untrusted input: the record bounds every list, text, count and time, and shifts the times of
/// a node with a wrong clock to the local clock.

#include "actors/admin/dashboard/node_report.hpp"
#include "runtime/node/telemetry/telemetry.hpp"

namespace understudy {

struct cluster_event {
  std::int64_t time_ms = 0;
  std::string node;  ///< The node that has logged the event.
  std::string kind;  ///< See recorded_event::kind.
  std::string text;
};

/// An outage with the nodes that have observed the outage.
struct cluster_outage {
  outage period;
  std::vector<std::string> seen_by;
};

class cluster_record {
 public:
  /// The knowledge about one node.
  struct node_record {
    frame report = {};             ///< The last message::NodeReport.
    std::int64_t received_ms = 0;  ///< The local wall-clock time at which `report` arrived.
    std::uint64_t round = 0;       ///< The number of the collection that has asked for `report`.
    report_cursor cursor = {};
    request_stats totals = {};  ///< The requests since the node's last start, without latencies.
    std::vector<outage> outages = {};  ///< The outages since the node's last start.
  };
  using history = std::map<std::int64_t, std::shared_ptr<const request_table>>;

  /// Adds the message::NodeReport `report` of `node` from the collection `round`. Returns false,
  /// and changes nothing, if the report is too large or not newer than the node's last report.
  bool add(const std::string& node, const frame& report, std::uint64_t round, std::int64_t now_ms);

  /// Drops the reports of the nodes that are not in `view`. Keeps their requests and outages.
  void forget_removed_nodes(const cluster_view& view);

  /// Returns null if `node` has never reported.
  const node_record* find(const std::string& node) const;
  /// Returns the requests of all nodes by second, for about `dashboard_window_seconds`.
  const history& requests() const { return requests_; }
  /// Returns the requests of all nodes since started_ms(), without latencies.
  request_stats totals() const;
  /// Returns the earliest start of a node that has reported, or 0.
  std::int64_t started_ms() const { return started_ms_; }
  /// Returns the newest events of all nodes, oldest first.
  const std::vector<cluster_event>& events() const { return *events_; }
  /// Returns the newest outages, oldest first. Combines the outages that several nodes have seen at
  /// about the same time. An unfinished outage counts only if `current` names the node.
  std::vector<cluster_outage> outages(const std::vector<std::string>& current) const;

 private:
  void retire(const std::string& name, node_record& node);
  void add_requests(const std::map<std::int64_t, request_table>& added, std::int64_t now_ms);
  void add_events(std::vector<cluster_event> added);

  std::map<std::string, node_record> nodes_;
  history requests_;
  std::shared_ptr<const std::vector<cluster_event>> events_ =
      std::make_shared<std::vector<cluster_event>>();
  std::int64_t started_ms_ = 0;
  // From the earlier starts of the nodes.
  request_stats former_totals_;
  std::vector<cluster_outage> former_outages_;
};

}  // namespace understudy
