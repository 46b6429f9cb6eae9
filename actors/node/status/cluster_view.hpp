#pragma once
/// What the nodes of a cluster say of themselves, asked over HTTP by a command. Blocks.
///
/// Only the nodes of the configuration file are asked: a group says where its members have their
/// links, and not where their admin addresses are.

#include <understudy/config.hpp>

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "actors/node/cluster_status.capnp.h"

namespace understudy {

/// Asks every node, one after another; one that does not answer is listed with the reason.
void collect_cluster_status(const cluster_config& config, message::ClusterStatus::Builder out);

/// Part of it: marks nodes of another cluster of the same name, at whose address the configuration
/// file has one of this, and forgets what they said. Which cluster is meant most of the nodes
/// decide; where they do not, no node is believed.
void exclude_foreign_nodes(message::ClusterStatus::Builder cluster);

/// What a node says of each of its replicas: of each partition where a service has several.
std::vector<message::ServiceStatus::Reader> groups_of(message::ClusterStatus::Node::Reader node);

/// The group as its newest leader (or active) sees it. One that leads and was not asked, because
/// the configuration file does not have it (it was added to the group), is known by those that
/// follow it: then this is what one of them sees, and has no `replicas`.
std::optional<message::ServiceStatus::Reader> leader_of(message::ClusterStatus::Reader cluster,
                                                        std::string_view service,
                                                        std::uint32_t partition = 0);

/// Whether that node is in the configuration file.
bool was_queried(message::ClusterStatus::Reader cluster, capnp::Text::Reader name);

/// Whether a node that was reached knows a member of that name in any group of the service.
bool has_member(message::ClusterStatus::Reader cluster, std::string_view service,
                std::string_view name);

/// How people speak of the service's replicas.
const pattern_labels& vocabulary_of(const cluster_config& config, std::string_view service);

/// Why a command about a member is a mistake: neither the configuration file nor anybody who was
/// reached knows the node. Empty: one does.
std::string validate_node_name(const cluster_config& config, message::ClusterStatus::Reader cluster,
                               const std::string& service, const std::string& node);

}  // namespace understudy
