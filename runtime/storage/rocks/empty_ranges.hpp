#pragma once
/// A cache of the ranges of the ordered index that hold tombstones and no key.
///
/// RocksDB steps over the tombstone of each erased key until a compaction drops it. A queue that is
/// read and erased from its front would thus get slower with each row that it has ever had. With
/// this cache, a read passes a run of tombstones once, and later reads seek behind it.
///
/// Invariant: no key exists in a cached range, and no two ranges touch. Reads add ranges, and an
/// inserted key splits its range. Forgetting a range is always safe, so nothing is stored.
///
/// The *weight* of a range estimates the internal keys (tombstones and the versions below them)
/// that a read saves by skipping it. A range that is too light to pay for a seek is dropped.

#include "runtime/core/records/key_range.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>

namespace understudy::rocks {

class empty_ranges {
 public:
  /// Creates a cache that holds ranges of at least `weight_min`, in at most `bytes_max` of memory.
  empty_ranges(std::uint64_t weight_min, std::size_t bytes_max)
      : weight_min_(weight_min), bytes_max_(bytes_max) {}

  /// Returns the first part of `range`, in its direction, that lies outside of all cached ranges.
  /// The result is empty if there is no such part.
  key_range first_unknown_part(key_range range) const;
  /// Records that a read has found no key from `from` up to `to`, and has stepped over `skipped`
  /// internal keys there. Merges the range with those that it touches.
  void add(std::string_view from, std::string_view to, std::uint64_t skipped);
  /// Splits the range that contains `key`, if any. Call this function before inserting the key.
  /// Keeps each side for which `is_heavy` returns true.
  void on_insert(std::string_view key, const std::function<bool(const key_range&)>& is_heavy);

 private:
  struct extent {
    std::string to;
    std::uint64_t weight = 0;
  };
  using range_map = std::map<std::string, extent, std::less<>>;

  static std::size_t bytes_of(const range_map::value_type& range);
  void keep(std::string from, extent rest);
  range_map::iterator drop(range_map::iterator range);
  void evict();

  std::uint64_t weight_min_;
  std::size_t bytes_max_;
  range_map ranges_;  ///< By their lower bounds.
  std::size_t bytes_ = 0;
};

}  // namespace understudy::rocks
