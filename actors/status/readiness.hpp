#pragma once
/// Decides whether a node is ready for clients (GET /readyz). The module performs no I/O.
///
/// A replica that the node stores must have caught up. For any other partition, including one that
/// is still moving to the node, the node only has to reach the partition's replicas.

#include "actors/status/admin_actor.hpp"

#include <string>
#include <vector>

namespace understudy {

/// Returns the reason why the node cannot serve the requests of `services`, or an empty string.
std::string node_unready_reason(const node_snapshot& view,
                                const std::vector<reported_service>& services);

/// Returns the reason why a restarted node waits for its replica of the metadata group, or an empty
/// string. The wait lets a rolling restart keep the group's majority. A node does not wait for a
/// group that has no majority, or that elects no leader within 15 s.
std::string metadata_unready_reason(const node_snapshot& view, const timing& timeouts);

/// Returns true if the cluster has a metadata group, and the node hears no majority of that group.
bool lacks_metadata_majority(const node_snapshot& view);

}  // namespace understudy
