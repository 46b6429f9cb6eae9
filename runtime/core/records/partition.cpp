#include "runtime/core/records/partition.hpp"

#include <xxhash.h>

#include <algorithm>

namespace understudy {

namespace {

/// The letters "partitio". The seed makes the partition of a key independent of its slot.
constexpr std::uint64_t partition_seed = 0x706172746974696f;

}  // namespace

std::string group_name(std::string_view service, const partition_id& partition) {
  std::string name{service};
  return partition.is_sole() ? name : name + "/" + std::to_string(partition.index);
}

actor_key replica_key(std::string_view service, const partition_id& partition) {
  const auto name = "replica/" + group_name(service, partition);
  if (partition.is_sole()) return actor_key_of(name);
  return actor_key_of(name + "/" + std::to_string(partition.count));
}

std::uint32_t partition_of(std::string_view key, std::uint32_t partitions) {
  if (partitions <= 1) return 0;
  const auto hash = XXH3_64bits_withSeed(key.data(), key.size(), partition_seed);

  // Scale the hash to the count, instead of taking a remainder. Each partition then covers one
  // range of hashes, so multiplying the count splits each partition into neighbours.
  __extension__ using wide = unsigned __int128;
  return static_cast<std::uint32_t>((wide{hash} * partitions) >> 64u);
}

request_route route_keys(std::span<const std::string_view> keys, std::uint32_t partitions) {
  if (keys.empty()) return {};
  const auto first = partition_of(keys.front(), partitions);
  const bool same_partition = std::ranges::all_of(
      keys, [&](std::string_view key) { return partition_of(key, partitions) == first; });
  if (same_partition) return {.partition = first};
  return {.error = "the request's keys are in different partitions"};
}

}  // namespace understudy
