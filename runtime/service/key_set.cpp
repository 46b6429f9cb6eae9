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
    return {.error = "it needs all records at once, and each partition has a part of them"};
  if (accessed.merge_replies) return {.merge_replies = accessed.merge_replies};
  // The first partition answers for those that there are not.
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
