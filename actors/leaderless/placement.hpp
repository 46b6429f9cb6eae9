#pragma once
/// The placement of a leaderless service: the nodes, the number of partitions and the replication
/// factor, which together determine the replicas of each partition.
///
/// A node stores the placement in the manifest of the service's directory on the first start.
/// Rebalancing is not supported, so a changed placement would route requests to replicas that lack
/// the records. Nodes compare placements through ReplicaAvailability.placementHash.
///
/// Errors: invalid_config if the configuration differs from the manifest, corrupted, newer_format,
/// and disk errors.

#include <understudy/error.hpp>

#include "runtime/ports/disk.hpp"

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace understudy::leaderless {

struct placement {
  std::uint64_t version = 1;  ///< Increases with every change of the placement.
  std::uint32_t partitions = 1;
  std::size_t replicas = 0;  ///< The replication factor.
  std::vector<std::string> nodes;

  /// Returns true if `node` is a replica of `partition`.
  bool stores(const std::string& node, std::uint32_t partition) const;

  friend bool operator==(const placement&, const placement&) = default;
};

/// Returns the placement for `nodes`, in any order. A replication factor `replicas` of 0, or more
/// than the number of nodes, selects all nodes.
placement make_placement(std::vector<std::string> nodes, std::size_t replicas,
                         std::uint32_t partitions);

/// Returns the hash by which nodes compare their placements.
std::uint64_t placement_hash(const placement& table);

/// Replaces the placement in `directory`. Blocks.
status store_placement(disk& storage, const std::string& directory, const placement& table);

/// Stores `configured` in `directory` if the directory has no placement, and otherwise compares the
/// two placements. Blocks, so call this function in a job or before the node starts.
status store_or_verify_placement(disk& storage, const std::string& directory,
                                 const placement& configured);

}  // namespace understudy::leaderless
