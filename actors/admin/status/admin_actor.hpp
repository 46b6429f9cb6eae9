#pragma once
/// The actor that collects status and runs administrative commands for the HTTP threads of a node.
///
/// Each node runs one admin actor, registered under admin_key(). Any thread may send these
/// messages:
/// - node_snapshot_query: the actor sends StatusRequest to every local replica and collects the
///   ServiceStatus replies. Concurrent queries share one result. The result omits replicas that do
///   not reply within 500 ms.
/// - leader_transfer_command: the actor sends TransferRequest to the leader, and then waits until
///   the node's leader_table names the target.
///
/// Each message carries a callback, which runs in the actor's context. If the actor exits first,
/// the callback is destroyed without being called.

#include "runtime/core/records/partition.hpp"
#include "runtime/node/cluster/node_status.hpp"
#include "runtime/node/node_actor.hpp"

#include <caf/actor.hpp>

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace understudy {

/// A service whose replicas appear in the node's status.
struct reported_service {
  std::string name;
  std::uint32_t partitions = 1;
};

/// The message::ServiceStatus frames of a service's local replicas, keyed by partition index. A
/// replica that did not reply has no entry.
using replica_statuses = std::map<std::uint32_t, frame>;

/// A snapshot of the status of one node.
struct node_snapshot {
  std::vector<node_status> peers;  ///< The liveness of the other nodes.
  /// Keyed by service name. Omits a service if no local replica replied.
  std::map<std::string, replica_statuses> services;
  time_point now{};
  duration uptime{};
  node_id node = {};  ///< The node that the snapshot describes.
  view_ptr cluster = std::make_shared<const cluster_view>();  ///< The node's cluster view.
  /// The message::ServiceStatus of the local replica of the metadata group, if there is one.
  std::optional<frame> metadata = {};
  std::uint64_t first_view_version = 0;  ///< See view_cell::first_version().
  /// For each node, the running nodes that do not hear it. Empty unless a link is cut.
  std::map<node_id, std::vector<node_id>> deaf_to = {};
  /// The group_name() of each unserved partition (request_failures.hpp), in ascending order.
  std::vector<std::string> unserved = {};
};

/// Requests a snapshot of the node's status.
struct node_snapshot_query {
  std::function<void(const std::shared_ptr<const node_snapshot>&)> callback;
};

/// The outcome of a leadership transfer.
struct transfer_outcome {
  enum class kind { done, rejected, unknown } status = kind::unknown;
  std::string text;  ///< A human-readable explanation.
};

/// Requests a leadership transfer from the leader of a group to `target`. The outcome is
/// `done` once the local replica reports `target` as the leader, `rejected` if the transfer
/// definitely did not start, and `unknown` if the transfer may still complete.
struct leader_transfer_command {
  std::string service;
  partition_id partition;
  node_id target;
  std::chrono::milliseconds timeout{0};
  std::function<void(const transfer_outcome&)> callback;
};

actor_key admin_key();

caf::actor spawn_admin(caf::actor_system& system, node_ptr node,
                       std::vector<reported_service> services,
                       std::shared_ptr<const node_status_table> node_table);

}  // namespace understudy
