#pragma once
/// Decides whether a node is ready for clients (GET /readyz). The module performs no I/O.
///
/// Each replica that votes must have caught up, even if a move is adding or removing it. For any
/// other partition, the node only has to reach the partition's replicas. An election does not make
/// a node unready, because the load balancer would otherwise drop all survivors of a failure.

#include "actors/status/admin_actor.hpp"

#include <string>
#include <vector>

namespace understudy {

/// Returns the reason why `node` is not ready, or an empty string. Combines the conditions below.
std::string unready_reason(const node_context& node, const node_snapshot& view,
                           const std::vector<reported_service>& services);

/// Returns the reason why the node cannot serve the requests of `services`, or an empty string.
std::string node_unready_reason(const node_snapshot& view,
                                const std::vector<reported_service>& services);

/// Names a partition of `services` whose writes through this node get no response, if there is one.
std::string unserved_reason(const node_snapshot& view,
                            const std::vector<reported_service>& services);

/// Returns the reason why a restarted node waits for its replica of the metadata group, or an empty
/// string. The wait lets a rolling restart keep the group's majority. A node does not wait for a
/// group that has no majority, cannot commit, or elects no leader within 15 s.
std::string metadata_unready_reason(const node_snapshot& view, const timing& timeouts);

/// Returns why the metadata group cannot commit, as far as the node knows, or an empty string.
std::string metadata_problem(const node_snapshot& view);

/// Returns a warning while the node is a granter that has yet to ask the other granters who holds a
/// lease, or an empty string. Such a node is ready, because a dead granter can prolong the wait.
std::string lease_warning(const node_snapshot& view);

}  // namespace understudy
