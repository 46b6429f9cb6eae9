#pragma once
/// Checks liveness without a full repair, as TigerBeetle's simulator does: only a majority of the
/// nodes is healed, and must serve although the other nodes stay down, paused or cut off.

#include "tests/swarm/deployment.hpp"

namespace understudy::swarm {

/// Picks a random majority of the members that includes a majority of the metadata group, and gives
/// each other node a lasting fault. Call right after all faults were healed. Returns the majority.
names fail_minority(deployment& cluster, sim::random_stream& random);

/// Returns the partitions that the nodes `core` must serve by themselves, at the level `quorum`.
std::set<std::string> groups_served_by(deployment& cluster, const names& core);

/// Sends SIGTERM to all hosts but one at about the same time, as if they ran with `--stop-wait`,
/// and starts a host again some time after all its nodes have stopped. Looks for a partition that
/// stops serving, and for a node that still waits after `limit`. Call on a healthy cluster.
std::string find_outage_by_stops(deployment& cluster, sim::random_stream random, duration limit);

}  // namespace understudy::swarm
