#pragma once
/// Fetches the status document of a cluster for the commands, and provides queries on the document.
/// Fetching blocks.

#include <understudy/config.hpp>

#include "actors/admin/status/cluster_health.hpp"
#include "apps/cli/commands/discovery.hpp"

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "actors/admin/status/cluster_status.capnp.h"

namespace understudy {

/// Queries one node and stores the node's status in `out`. Returns an error if the node has no
/// admin address or does not respond within 2.5 s, or if another node responds. The error is
/// `not_permitted` if the node runs, but has refused the client's credentials.
status query_node_status(const cluster_config& config, const node_config& node,
                         message::ClusterStatus::Node::Builder out);

/// Reads the document from the node that discovery has chosen. The nodes whose status that document
/// lacks are asked one by one, because the contact may be cut off from them. A node that does not
/// respond is listed as unreachable, with the error. `layout` is for a program whose groups are
/// not in the configuration.
void collect_cluster_status(const discovered_cluster& cluster, message::ClusterStatus::Builder out,
                            std::optional<cluster_layout> layout = {});

/// Fails if `config` lists a node outside the cluster of its other nodes. While no node has a
/// cluster, fails if the file of a node lists other nodes than `config`. Skips silent nodes.
status check_listed_nodes(const cluster_config& config);

/// Marks the nodes that belong to another cluster with the same name as unreachable, and discards
/// their status. The cluster id that the most nodes report counts as the correct id. If two ids
/// tie, every node that reports an id is marked unreachable. Called by collect_cluster_status().
void exclude_foreign_nodes(message::ClusterStatus::Builder cluster);

/// Returns the status of each replica on `node`, with one element per partition.
std::vector<message::ServiceStatus::Reader> groups_of(message::ClusterStatus::Node::Reader node);

/// Returns the status of one partition of `service` as reported by the leader (or active node) with
/// the highest epoch. Returns nullopt if no leader is known.
std::optional<message::ServiceStatus::Reader> leader_of(message::ClusterStatus::Reader cluster,
                                                        std::string_view service,
                                                        std::uint32_t partition = 0);

/// Returns the first node's error if no node has reported its status, for example because the login
/// has failed. Otherwise returns nullopt.
std::optional<std::string> total_failure_of(message::ClusterStatus::Reader cluster);

/// Returns the display labels for the replication pattern of the service.
const pattern_labels& vocabulary_of(const cluster_config& config, std::string_view service);

}  // namespace understudy
