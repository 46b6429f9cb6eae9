#pragma once
/// Searches the keys in the files of one replica, before the node starts any actor.

#include <understudy/config.hpp>

#include "runtime/core/records/partition.hpp"
#include "runtime/ports/ports.hpp"

#include <functional>
#include <optional>
#include <string>
#include <string_view>

namespace understudy {

using key_predicate = std::function<bool(std::string_view stored_key)>;

/// Returns a key of an existing record for which `matches` is true, or nullopt if there is none, or
/// the node has no replica of `partition`. Blocks. Fails if the files cannot be read.
///
/// A database in RocksDB may take hours to read, so the search ends after `rocks_bytes_max` of it.
/// The records are in the order of their hashes, which makes that part a random sample.
result<std::optional<std::string>> find_stored_key(const ports& node_ports,
                                                   const cluster_config& config,
                                                   const service_config& settings,
                                                   partition_id partition,
                                                   const key_predicate& matches);

/// The bytes of records in RocksDB that a search reads for all partitions of a service together.
/// A disk delivers them within seconds.
constexpr std::size_t rocks_bytes_max = std::size_t{1} << 30;

}  // namespace understudy
