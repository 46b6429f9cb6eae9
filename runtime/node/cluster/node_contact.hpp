#pragma once
/// Converts between a node's settings and the node's entry in the cluster view.

#include <understudy/config.hpp>

#include "runtime/node/cluster/cluster_view.hpp"

#include <string>

namespace understudy {

/// Returns the entry of `node` in a cluster view.
peer configured_peer(const node_config& node);

/// Returns the `configured` entry with the fields of `known` that the controller maintains, and
/// that no node can change by its file.
peer with_recorded_fields(peer configured, const peer& known);

/// Returns the name, the addresses, the frontends and the certificate name of a node of the view.
node_config contact_of(const peer& node);

/// Returns the address of the node's dashboard, such as "https://a.example:8101/". The node must
/// have an admin address.
std::string dashboard_url(const node_config& node, bool uses_tls);

}  // namespace understudy
