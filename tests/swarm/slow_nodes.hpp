#pragma once
/// Checks that a slow leader gives way, and that load makes no node count as slow. Each function
/// describes a problem, or returns an empty string.

#include "tests/swarm/deployment.hpp"

namespace understudy::swarm {

/// Applies a fault of `kind` to a leader of a calm cluster, and waits until that node has handed
/// over each partition that another node may lead. Heals the fault afterwards.
std::string find_staying_leader(deployment& cluster, fault_kind kind);
/// Looks for a node that any node counts as slow.
std::string find_slow_node(deployment& cluster);

}  // namespace understudy::swarm
