#pragma once
/// Derives the HTTP status response of a node from a node_snapshot, the collected status
/// of the node's replicas.

#include "actors/admin/status/admin_actor.hpp"
#include "runtime/node/context.hpp"

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "messages/status.capnp.h"

namespace understudy {

/// A callback that adds application-specific fields to the node's status.
using status_extension = std::function<void(const node_context&, message::NodeStatus::Builder)>;

/// Writes the node's status. If `per_partition` is true, includes the status of each partition's
/// replica.
void fill_node_status(message::NodeStatus::Builder status, const node_context& node,
                      const node_snapshot& snapshot, const std::vector<reported_service>& services,
                      bool per_partition);

/// Returns the result of fill_node_status() and `extension` as JSON.
std::string node_status_json(const node_context& node, const node_snapshot& snapshot,
                             const std::vector<reported_service>& services, bool per_partition,
                             const status_extension& extension);

/// Returns the leader that the node's replica of the metadata group knows, or an empty string.
std::string controller_of(const node_snapshot& snapshot);

/// Returns the comma-separated names of the services that reject writes on this node for lack of
/// disk space, or an empty string if no service does.
std::string services_with_full_disk(const node_snapshot& snapshot);

/// Returns "; cannot reach NODE at ADDRESS: ERROR" for each peer whose last connection attempt has
/// failed, for appending to the reason why the node is not ready.
std::string dial_errors_text(const node_context& node);

}  // namespace understudy
