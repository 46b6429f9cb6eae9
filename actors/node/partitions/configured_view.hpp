#pragma once
/// Builds a node's first complete cluster view from the configuration file. Pure: no actor, no I/O.

#include <understudy/config.hpp>

#include "runtime/cluster/cluster_view.hpp"

namespace understudy {

/// Returns the successor of `base`, a view that only names the nodes. The result adds the nodes'
/// addresses and priorities, and the placement of each leaderless service.
cluster_view configured_view(cluster_view base, const cluster_config& config);

}  // namespace understudy
