#pragma once
/// Numbers by which a later request learns whether a record was changed since an earlier one looked
/// at it, also when it holds the same again. A change takes the record's number away, and whoever
/// asks next gives it a new one.
///
/// Costs nothing until somebody asks. Bounded: each number lives for at least `kept_min` further
/// ones; what is forgotten counts as changed. Numbers of different leaders differ. Pure.

#include "messages/ids.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string_view>
#include <unordered_map>
#include <utility>

namespace understudy {

class record_revisions {
 public:
  explicit record_revisions(epoch leader_epoch, std::size_t generation_size = 50'000)
      : generation_size_(generation_size),
        last_revision_((leader_epoch.value & 0x3fff'ffff) << 32) {}

  /// Not 0. `exists`: whether there is a record.
  std::uint64_t revision(std::string_view key, bool exists) {
    const auto hash = std::hash<std::string_view>{}(key);
    if (const auto it = newer_.find(hash); it != newer_.end()) return it->second.value;
    auto node = older_.extract(hash);
    if (newer_.size() >= generation_size_) older_ = std::exchange(newer_, {});
    if (node) return newer_.insert(std::move(node)).position->second.value;
    return newer_.emplace(hash, entry{++last_revision_, exists}).first->second.value;
  }
  void on_changed(std::string_view key) {
    if (newer_.empty() && older_.empty()) return;
    const auto hash = std::hash<std::string_view>{}(key);
    newer_.erase(hash);
    older_.erase(hash);
  }
  /// All records were erased: that changes those which were there.
  void on_cleared() {
    const auto existed = [](const auto& each) { return each.second.exists; };
    std::erase_if(newer_, existed);
    std::erase_if(older_, existed);
  }

 private:
  struct entry {
    std::uint64_t value;
    bool exists;
  };
  using revision_map =
      std::unordered_map<std::size_t, entry>;  // by the key's hash: equal ones share a number

  std::size_t generation_size_;
  std::uint64_t last_revision_;
  revision_map newer_;
  revision_map older_;
};

}  // namespace understudy
