#pragma once
/// The placement of a leaderless service: the nodes, the number of partitions and the replication
/// factor, which together determine the replicas of each partition.
///
/// A node stores the placement beside the service's data on the first start. Rebalancing is not
/// supported, so a changed placement would route requests to replicas that lack the records. Nodes
/// compare placements through ReplicaAvailability.placementHash. The file is text with one line
/// each for format, version, partitions, replicas and node names.
///
/// Errors: invalid_config if the configuration differs from the file, corrupted, newer_format, and
/// disk errors.

#include <understudy/error.hpp>

#include "runtime/ports/disk.hpp"

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace understudy::leaderless {

struct placement {
  std::uint64_t version = 1;  ///< grows with every change
  std::uint32_t partitions = 1;
  std::size_t replicas = 0;  ///< of each
  std::vector<std::string> nodes;

  friend bool operator==(const placement&, const placement&) = default;
};

/// `replicas`: 0 or more than there are nodes: all of them. `nodes`: in any order.
placement make_placement(std::vector<std::string> nodes, std::size_t replicas,
                         std::uint32_t partitions);

/// Stands for it where nodes compare theirs.
std::uint64_t placement_hash(const placement& table);

/// Stores it in a directory that has none, and compares it with the one that is there. Blocks: a
/// job for the executor, or before anything runs.
status store_or_verify_placement(disk& storage, const std::string& directory,
                                 const placement& configured);

}  // namespace understudy::leaderless
