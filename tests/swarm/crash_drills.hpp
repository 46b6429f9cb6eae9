#pragma once
/// Drills in which processes end without a fault of the plan. Call each on a cluster at rest. Each
/// function describes a problem, or returns an empty string.

#include "tests/swarm/deployment.hpp"

namespace understudy::swarm {

/// Adds the singleton `juggler` to the program, and restarts all nodes at once.
std::string find_unstarted_singleton(deployment& cluster, duration limit);
/// Lets one client repeat a request that crashes or hangs its node. Checks how many nodes end, that
/// no innocent key or client is parked, and that the pause ends.
std::string find_spreading_poison(deployment& cluster, sim::random_stream random);
/// Shuts the file system of a replica's node down, and checks that the node ends.
std::string find_node_on_dead_disk(deployment& cluster, sim::random_stream random, duration limit);
/// Deploys a release with a bug in any kind of code (faulty_code.hpp), and then its fix. Looks for
/// too many crashes, a key that another key has got parked, and work that waits `limit` too long.
std::string find_uncontained_bug(deployment& cluster, sim::random_stream random, duration limit);
/// Deploys a release with a bug that several handlers of one class share, and then its fix. Looks
/// for too many crashes, a sound handler that does not work, and a pause that outlasts the fix.
std::string find_uncontained_shared_bug(deployment& cluster, sim::random_stream random,
                                        duration limit);

}  // namespace understudy::swarm
