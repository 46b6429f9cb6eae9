#pragma once
/// Hash partitioning of a service's keys. Each partition holds a part of the key space and has its
/// own group of replicas.
///
/// partition_of() is part of the on-disk format, because the function determines where a record is
/// stored. Neither the function nor the partition count of a service with data may ever change.
/// Partition i of P has the same keys as the partitions ki to ki + k - 1 of kP, which lets a
/// restore multiply the count.

#include "messages/ids.hpp"

#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

/// The maximum number of partitions of one service.
constexpr std::uint32_t partitions_max = 4096;

/// Identifies one partition of a service.
struct partition_id {
  /// The number of the partition, from 0 to `count` - 1.
  std::uint32_t index = 0;
  std::uint32_t count = 1;  ///< The total number of partitions of the service.

  /// Returns true if the service has only this partition.
  bool is_sole() const { return count <= 1; }
  friend constexpr auto operator<=>(const partition_id&, const partition_id&) = default;
};

/// Returns the display name of a partition's group: "kv" for an unpartitioned service, otherwise a
/// name such as "kv/5".
std::string group_name(std::string_view service, const partition_id& partition);

/// Returns the actor key under which each node registers its replica of a partition. The key
/// includes the partition count, so nodes that disagree about the count do not receive each other's
/// messages.
actor_key replica_key(std::string_view service, const partition_id& partition = {});

/// Returns the index of the partition that stores `key`. The index is the upper 64 bits of the
/// 128-bit product of `partitions` and the key's 64-bit XXH3 hash with seed 0x706172746974696f.
std::uint32_t partition_of(std::string_view key, std::uint32_t partitions);

/// The destination of a request: one partition, all partitions, or an error.
struct request_route {
  /// Combines the replies of all partitions, ordered by partition index, into one reply. The inputs
  /// and the result are Cap'n Proto stream messages, aligned to 8 bytes.
  using merge_function = std::function<std::string(const std::vector<std::string_view>& replies)>;

  /// The index of the executing partition, unless `merge_replies` or `error` is set.
  std::uint32_t partition = 0;
  merge_function merge_replies = nullptr;  ///< If set, every partition executes the request.
  std::string error{};  ///< If not empty, the reason why the request cannot be routed.
};

/// Returns the partition that stores all `keys`, or a route with an error if the keys span
/// partitions. An empty list routes to partition 0.
request_route route_keys(std::span<const std::string_view> keys, std::uint32_t partitions);

}  // namespace understudy
