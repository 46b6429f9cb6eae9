#pragma once
/// An in-memory cache of the most recent entries of a replica's write-ahead log. The cache holds a
/// contiguous suffix of the log.
///
/// The cache is bounded in bytes. Entries that are not yet durable are never evicted, even above
/// the bound, because those entries cannot be read from disk.

#include "runtime/storage/log/change_log.hpp"

#include <cstdint>
#include <deque>
#include <vector>

namespace understudy {

class entry_cache {
 public:
  explicit entry_cache(std::uint64_t bytes_max) : bytes_max_(bytes_max) {}

  void push(log_entry entry);
  void truncate_after(log_index last);
  void compact_through(log_index last);
  void clear();
  /// Evicts the oldest entries until the cache is within its size limit. Never evicts an entry
  /// after `durable`.
  void trim(log_index durable);

  /// Returns cached entries starting at `first`. See change_log::read_cached().
  std::vector<log_entry> read(log_index first, std::size_t bytes_max) const;
  bool contains(log_index index) const;

 private:
  std::uint64_t bytes_max_;
  std::uint64_t bytes_ = 0;
  std::deque<log_entry> entries_;
};

}  // namespace understudy
