#pragma once
/// The actor behind the dashboard. On each node, the actor answers the ReportRequest of any node,
/// keeps the node's outage log, and collects the reports of all nodes when an HTTP client asks.
///
/// A collection uses the links between the nodes and needs no majority. The actor does not ask a
/// suspected node, and waits at most 800 ms for the other nodes. Concurrent queries share one
/// collection, and the result is reused for 400 ms. The node collects the status of its replicas at
/// most five times per second, however many nodes ask.
///
/// Receives: cluster_query, node_status_changed, view_changed, partition_leader and
/// ReportRequest. Sends: ReportRequest, NodeReport, node_snapshot_query to the admin actor, and
/// the command `describe` to the controller.

#include "actors/admin/dashboard/cluster_record.hpp"
#include "actors/admin/status/node_list.hpp"
#include "actors/admin/status/node_status.hpp"

namespace understudy {

struct dashboard_settings {
  cluster_layout layout;
  bool uses_tls = false;
  status_extension add_status = {};
  std::shared_ptr<const node_status_table> node_table = {};
  std::shared_ptr<const child_registry> root_supervisor = {};
};

/// The result of one collection. Immutable.
struct cluster_snapshot {
  std::shared_ptr<const dashboard_settings> settings;
  std::string cluster = {};
  std::string node = {};  ///< The collecting node.
  std::int64_t time_ms = 0;
  std::vector<std::string> nodes = {};    ///< All known nodes.
  std::vector<std::string> current = {};  ///< The nodes whose last report is not stale.
  cluster_record record = {};
  std::deque<timeline_phase> timeline = {};
  view_ptr view = std::make_shared<const cluster_view>();    ///< The view of the collecting node.
  std::shared_ptr<const controller_report> controller = {};  ///< Null without a current report.
  std::vector<std::string> replied = {};  ///< The nodes that have replied to this collection.
};

/// Requests a snapshot. The callback runs in the actor's context. If the actor exits first, the
/// callback is destroyed without being called.
struct cluster_query {
  std::function<void(const std::shared_ptr<const cluster_snapshot>&)> callback;
  /// If true, the snapshot comes from a collection that starts after the query, so it shows the
  /// effects of all earlier commands.
  bool needs_new_collection = false;
};

actor_key dashboard_key();

caf::actor spawn_dashboard(caf::actor_system& system, node_ptr node, dashboard_settings settings);

}  // namespace understudy
