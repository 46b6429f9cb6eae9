#pragma once
/// A rollout with `--apply-settings` that the operator regrets.

#include "tests/swarm/cluster_operator.hpp"

namespace understudy::swarm {

/// Rolls out a file that is unwanted, refused or unable to start, while nodes restart, crash and
/// join with the files that they have. Returns to the previous file at any point. The cluster must
/// then run with exactly that file's settings within `limit`, without another step of the operator.
/// Call on a cluster at rest. Describes a problem, or returns an empty string.
std::string find_lasting_bad_change(deployment& cluster, cluster_operator& admin,
                                    sim::random_stream random, duration limit);

}  // namespace understudy::swarm
