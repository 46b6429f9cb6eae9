#pragma once
/// Builds a node's first complete cluster view from the configuration file. Pure: no actor, no I/O.

#include <understudy/config.hpp>

#include "runtime/node/cluster/node_contact.hpp"

namespace understudy {

/// Returns the successor of `base`, a view that only names the nodes. The result adds the nodes'
/// settings, and the initial placement of each replicated service, singleton and address group.
cluster_view configured_view(cluster_view base, const cluster_config& config);

/// Returns the sorted names of the groups in `view` that a node with `config` does not run.
std::vector<std::string> missing_groups_of(const cluster_view& view, const cluster_config& config);

}  // namespace understudy
