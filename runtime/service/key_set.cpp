#include "runtime/service/key_set.hpp"

#include <algorithm>
#include <iterator>

namespace understudy {

void key_set::merge(key_set other) {
  std::ranges::move(other.keys, std::back_inserter(keys));
  all_records = all_records || other.all_records || other.merge_replies || other.partition;
}

request_route route_of(const key_set& accessed, std::uint32_t partitions,
                       partition_key_function partition_key) {
  if (partitions <= 1) return {};
  if (accessed.all_records)
    return {.error =
                "the request needs atomic access to all records, but the service is partitioned"};
  if (accessed.merge_replies) return {.merge_replies = accessed.merge_replies};
  // A partition index that is out of range is routed to partition 0.
  if (accessed.partition)
    return {.partition = *accessed.partition < partitions
                             ? static_cast<std::uint32_t>(*accessed.partition)
                             : 0};
  std::vector<std::string_view> partition_keys;
  for (const auto& key : accessed.keys)
    partition_keys.push_back(partition_key != nullptr ? partition_key(key) : key);
  return route_keys(partition_keys, partitions);
}

}  // namespace understudy
