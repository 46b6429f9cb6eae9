#include "runtime/core/records/key_set.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>

namespace understudy {

void key_set::merge(key_set other) {
  std::ranges::move(other.keys, std::back_inserter(keys));

  // Only lists of keys can be combined. Any other kind of access needs all records.
  const bool is_only_keys = !other.all_records && !other.merge_replies && !other.partition;
  if (!is_only_keys) all_records = true;
}

std::string escape_key(std::string_view key) {
  std::string text;
  for (const char c : key) {
    if (c > ' ' && c <= '~' && c != '\\')
      text += c;
    else
      text += fmt::format("\\x{:02x}", static_cast<unsigned char>(c));
  }
  return text;
}

std::string quote_key(std::string_view key) {
  constexpr std::size_t shown_bytes_max = 100;
  std::string text{'"'};
  text += escape_key(key.substr(0, shown_bytes_max));
  text += key.size() > shown_bytes_max ? "...\"" : "\"";
  return text;
}

request_route route_of(const key_set& accessed, std::uint32_t partitions,
                       partition_key_function partition_key) {
  // A single partition has all records, whatever the request accesses.
  if (partitions <= 1) return {};
  if (accessed.all_records)
    return {.error =
                "the request needs atomic access to all records, but the service is partitioned"};
  if (accessed.merge_replies) return {.merge_replies = accessed.merge_replies};

  // A partition index that is out of range is routed to partition 0.
  if (accessed.partition) {
    const bool exists = *accessed.partition < partitions;
    return {.partition = exists ? static_cast<std::uint32_t>(*accessed.partition) : 0};
  }

  // The service may hash only a part of each key, to keep related records together.
  std::vector<std::string_view> partition_keys;
  for (const auto& key : accessed.keys)
    partition_keys.push_back(partition_key != nullptr ? partition_key(key) : key);
  auto route = route_keys(partition_keys, partitions);
  if (route.error.empty()) return route;

  // Name two keys that lie in different partitions, so that the client can find its mistake.
  const auto partition_at = [&](std::size_t i) {
    return partition_of(partition_keys[i], partitions);
  };
  std::size_t other = 1;
  while (partition_at(other) == partition_at(0)) ++other;
  route.error += ": " + quote_key(accessed.keys[0]) + " and " + quote_key(accessed.keys[other]);
  return route;
}

}  // namespace understudy
