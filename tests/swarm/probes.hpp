#pragma once
/// Finds out what a cluster really does, by requests and by looking into the nodes. Each function
/// describes a problem, or returns an empty string. A problem counts only if it lasts, because the
/// observations are not simultaneous.

#include "tests/swarm/deployment.hpp"

namespace understudy::swarm {

/// Writes to every partition, and calls every unreplicated part, through every member.
std::string find_failing_request(deployment& cluster);
/// Writes to each of `groups` through each of `nodes`, at the level `quorum`.
std::string find_unserved_group(deployment& cluster, names nodes,
                                const std::set<std::string>& groups);
/// Writes enough to the first partitions of each service to make them compact a short log.
void fill_logs(deployment& cluster);
/// Looks for an assigned replica that does not run, is no member, or differs from its peers.
std::string find_broken_replica(deployment& cluster);
/// Looks for messages, timers and effects that wait.
std::string find_background_work(deployment& cluster);
/// Compares the verdict and /readyz with the outcomes of requests.
std::string find_false_signal(deployment& cluster);
/// Looks for a queue, budget or table that stays occupied for `limit`, or an ended actor that stays
/// in memory for that long. See node_context::inspect_backlog(). Includes the memory account.
std::string find_leftover(deployment& cluster, duration limit);
/// Takes nearly all of each node's memory account, floods kv with writes, and looks for a node that
/// holds more than was left. Call at rest. The writes must end within `limit`.
std::string find_overdraft(deployment& cluster, duration limit);

}  // namespace understudy::swarm
