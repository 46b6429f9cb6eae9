#pragma once
/// Checks that a slow or unplugged leader gives way, and that load makes no node count as slow.
/// Each function describes a problem, or returns an empty string.

#include "tests/swarm/deployment.hpp"

namespace understudy::swarm {

/// Applies a fault of `kind` to a leader of a calm cluster, and waits until that node has handed
/// over each partition that another node may lead. Heals the fault afterwards.
std::string find_staying_leader(deployment& cluster, fault_kind kind);
/// Takes the link to the clients from the holder of the virtual address, and waits for another
/// holder if there can be one. The link stays down.
std::string find_unmoved_address(deployment& cluster);
/// Looks for a node that any node counts as slow.
std::string find_slow_node(deployment& cluster);

}  // namespace understudy::swarm
