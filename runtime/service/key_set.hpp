#pragma once
/// Which records a request may touch, as its service says before it runs. Pure.
///
/// Where the request is executed follows from this. So a handler must touch nothing else.

#include "runtime/service/partition.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

/// One of these, or nothing.
struct key_set {
  std::vector<std::string> keys = {};  ///< the records at these
  /// All records: each partition executes the request, and this makes one reply of theirs.
  request_route::merge_function merge_replies = nullptr;
  std::optional<std::uint64_t> partition = {};  ///< some records of that partition
  bool all_records = false;  ///< all records at once, which only a service without partitions has

  /// One request does what two would.
  void merge(key_set other);
};

/// The part of a key that decides where its record lies; null: all of it.
using partition_key_function = std::string_view (*)(std::string_view key);

request_route route_of(const key_set& accessed, std::uint32_t partitions,
                       partition_key_function partition_key = nullptr);

}  // namespace understudy
