#include "runtime/service/touched.hpp"

#include <algorithm>
#include <iterator>

namespace us {

void touched::join(touched more) {
  std::ranges::move(more.keys, std::back_inserter(keys));
  whole = whole || more.whole || more.everywhere || more.partition;
}

request_place place_of(const touched& what, std::uint32_t partitions, partition_key_function decides) {
  if (partitions <= 1) return {};
  if (what.whole)
    return {.error = "it needs all records at once, and each partition has a part of them"};
  if (what.everywhere) return {.everywhere = what.everywhere};
  // The first partition answers for those that there are not.
  if (what.partition)
    return {.partition =
                *what.partition < partitions ? static_cast<std::uint32_t>(*what.partition) : 0};
  std::vector<std::string_view> partition_keys;
  for (const auto& key : what.keys) partition_keys.push_back(decides != nullptr ? decides(key) : key);
  return place_of_keys(partition_keys, partitions);
}

}  // namespace us
