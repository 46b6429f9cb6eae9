#pragma once
/// Collects the status of all nodes over HTTP, and provides queries on the result for the CLI
/// commands. Collection blocks.
///
/// The nodes of `config` are queried. A command first replaces the nodes of the configuration file
/// by the nodes of the cluster view (apps/cli/commands/discovery.hpp).

#include <understudy/config.hpp>

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "actors/status/cluster_status.capnp.h"

namespace understudy {

/// Starts the error of a node that runs, but has refused the client's credentials.
inline constexpr const char* access_denied_prefix = "access denied: ";

/// Queries one node and stores the node's status in `out`. Returns an error if the node has no
/// admin address or does not respond within 2.5 s, or if another node responds.
status query_node_status(const cluster_config& config, const node_config& node,
                         message::ClusterStatus::Node::Builder out);

/// Queries the configured nodes sequentially. A node that does not respond is listed as
/// unreachable, with the error.
void collect_cluster_status(const cluster_config& config, message::ClusterStatus::Builder out);

/// Marks the nodes that belong to another cluster with the same name as unreachable, and discards
/// their status. The cluster id that the most nodes report counts as the correct id. If two ids
/// tie, every node that reports an id is marked unreachable. Called by collect_cluster_status().
void exclude_foreign_nodes(message::ClusterStatus::Builder cluster);

/// Returns the status of each replica on `node`, with one element per partition.
std::vector<message::ServiceStatus::Reader> groups_of(message::ClusterStatus::Node::Reader node);

/// Returns the status of one partition of `service` as reported by the leader (or active node) with
/// the highest epoch. Returns nullopt if no leader is known. A leader that is absent from the
/// configuration file was not queried, so a follower's status is returned instead, with an empty
/// `replicas` list.
std::optional<message::ServiceStatus::Reader> leader_of(message::ClusterStatus::Reader cluster,
                                                        std::string_view service,
                                                        std::uint32_t partition = 0);

/// Returns the first node's error if no node has reported its status, for example because the login
/// has failed. Otherwise returns an empty string.
std::string total_failure_of(message::ClusterStatus::Reader cluster);

/// Returns true if the node `name` is in the configuration file and was therefore queried.
bool was_queried(message::ClusterStatus::Reader cluster, capnp::Text::Reader name);

/// Returns true if a reachable node lists `name` as a member of any group of the service.
bool has_member(message::ClusterStatus::Reader cluster, std::string_view service,
                std::string_view name);

/// Returns the display labels for the replication pattern of the service.
const pattern_labels& vocabulary_of(const cluster_config& config, std::string_view service);

/// Returns an error message if `node` is neither in the configuration file nor a known member of
/// the service, otherwise an empty string.
std::string validate_node_name(const cluster_config& config, message::ClusterStatus::Reader cluster,
                               const std::string& service, const std::string& node);

}  // namespace understudy
