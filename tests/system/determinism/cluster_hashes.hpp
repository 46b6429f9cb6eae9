#pragma once
/// Reduces a simulated leader-follower cluster run, with clients and brutal faults, to one trace
/// hash. The hash covers every event, frame, log line and fault, so equal hashes mean identical
/// runs.

#include <cstdint>

namespace understudy::test {

constexpr std::uint64_t hashed_seeds = 50;

/// Runs five nodes through three virtual seconds of faults, heals the cluster, checks liveness and
/// returns the trace hash.
std::uint64_t cluster_hash(std::uint64_t seed);

}  // namespace understudy::test
