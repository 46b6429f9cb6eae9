#pragma once
/// The table of owners: from which nodes, and how many copies, the owners of each partition follow.
///
/// One value for a service. It is stored beside the service's data when a node first runs it, as
/// copies do not move yet: with another table requests would go to owners that lack the records.
/// Nodes also say which one they go by (OwnerState.table). The file is text, one line each: format,
/// version of the table, partitions, replicas, nodes by name. Errors: invalid_config when the
/// configuration says something else than the file; corrupted; newer_format; what the disk reports.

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
