#pragma once
/// What a handler may access, by the key_set of its request. The rule does not depend on the number
/// of partitions, so that a program that is right with one partition is right with twelve.

#include "runtime/core/records/key_set.hpp"

#include <algorithm>
#include <optional>
#include <string_view>
#include <utility>

namespace understudy {

class declared_keys {
 public:
  explicit declared_keys(key_set declared) : declared_(std::move(declared)) {
    std::ranges::sort(declared_.keys);
  }
  /// The text of `only_key` must outlive this object.
  explicit declared_keys(std::string_view only_key) : only_key_(only_key) {}

  /// Returns true if the handler may use all records of its partition.
  bool has_whole_partition() const {
    return declared_.all_records || declared_.partition || declared_.merge_replies != nullptr;
  }
  /// `key` has no prefix of a kind.
  bool contains(std::string_view key) const {
    if (only_key_) return key == *only_key_;
    return has_whole_partition() || std::ranges::binary_search(declared_.keys, key, std::less{});
  }

 private:
  key_set declared_;
  std::optional<std::string_view> only_key_;
};

}  // namespace understudy
