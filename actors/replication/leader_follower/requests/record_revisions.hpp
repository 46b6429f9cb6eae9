#pragma once
/// Revision numbers for optimistic concurrency control. By comparing revisions, a request can
/// detect that a record was modified since an earlier request, even if the record has the same
/// value again. This module does no I/O.
///
/// Revisions are assigned lazily: modifying a record discards the revision, and the next lookup
/// assigns a new revision. Writes therefore cost almost nothing until a request asks for a
/// revision.
///
/// To bound memory, old revisions are evicted. A revision survives at least `generation_size`
/// further assignments. After the eviction, the record appears to have been modified. Revisions
/// include the epoch (Raft term), so different leaders assign different revisions.

#include "messages/ids.hpp"
#include "runtime/storage/state/keyed_hash.hpp"

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <unordered_map>
#include <utility>

namespace understudy::raft {

class record_revisions {
 public:
  explicit record_revisions(epoch leader_epoch, std::size_t generation_size = 50'000)
      : generation_size_(generation_size),
        last_revision_((leader_epoch.value & 0x3fff'ffff) << 32) {}

  /// Returns the revision of `key`, which is never 0. `exists` states whether the record currently
  /// exists.
  std::uint64_t revision(std::string_view key, bool exists) {
    const auto hash = hash_(key);
    if (const auto it = newer_.find(hash); it != newer_.end()) return it->second.value;
    auto node = older_.extract(hash);
    if (newer_.size() >= generation_size_) older_ = std::exchange(newer_, {});
    if (node) return newer_.insert(std::move(node)).position->second.value;
    return newer_.emplace(hash, entry{++last_revision_, exists}).first->second.value;
  }
  void on_changed(std::string_view key) {
    if (newer_.empty() && older_.empty()) return;
    const auto hash = hash_(key);
    newer_.erase(hash);
    older_.erase(hash);
  }
  /// Discards the revision numbers of all existing records. Call when a request deletes all
  /// records. Keys that had no record keep their revision numbers.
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
  // Keyed by the hash of the record key. Colliding keys share a revision, but a client cannot
  // construct such keys.
  using revision_map = std::unordered_map<std::size_t, entry>;

  keyed_hash hash_;
  std::size_t generation_size_;
  std::uint64_t last_revision_;
  revision_map newer_;
  revision_map older_;
};

}  // namespace understudy::raft
