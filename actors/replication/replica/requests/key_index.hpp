#pragma once
/// The memory layout of idempotency keys. A node keeps each key for minutes, so the size of a key
/// decides how many keyed calls per second the node can sustain.
///
/// A key takes one allocation, its stored_key, and a pointer in the key_index. The index is a B+
/// tree with a std::map as its inner levels. A std::map of the keys themselves would double their
/// size, and a hash table would stall the event loop when it grows.

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string_view>
#include <vector>

namespace understudy {

/// The header of a key's allocation, which continues with the result.
struct stored_key {
  struct deleter {
    void operator()(stored_key* unused) const { ::operator delete(unused); }
  };
  using owner_ptr = std::unique_ptr<stored_key, deleter>;

  /// Returns a copy of `header` that is followed by `result`.
  static owner_ptr create(stored_key header, std::string_view result);
  std::string_view result() const {
    return {reinterpret_cast<const char*>(this + 1), result_bytes};
  }

  std::uint64_t key;
  std::int64_t time_ms;
  std::uint32_t lifetime_seconds;
  std::uint32_t owner;
  std::uint32_t is_temporary : 1;
  std::uint32_t scan_count : 31;  ///< The scans that had begun when the key was added.
  std::uint32_t result_bytes = 0;
};

/// Finds stored keys, and lists them in order. Does not own them.
class key_index {
 public:
  /// Returns null if the index lacks `key`.
  const stored_key* find(std::uint64_t key) const;
  /// Calls `visit` for the keys from `first` on, in ascending order, until it returns false.
  void visit_from(std::uint64_t first, const std::function<bool(const stored_key&)>& visit) const;
  /// The index must not have the key of `added`.
  void insert(const stored_key& added);
  /// The index must have `key`.
  void erase(std::uint64_t key);
  std::size_t size() const { return size_; }

 private:
  using leaf = std::vector<const stored_key*>;

  /// By an upper bound of their keys. Each leaf is sorted, and none is empty.
  std::map<std::uint64_t, leaf> leaves_;
  std::size_t size_ = 0;
};

}  // namespace understudy
