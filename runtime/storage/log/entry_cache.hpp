#pragma once
/// The newest entries of a change log in memory, contiguous up to the last one.
///
/// Bounded in bytes, except that entries which are not durable yet always stay: they
/// can be read from nowhere else.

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
  /// Forgets the oldest entries up to `durable` until the bound holds.
  void trim(log_index durable);

  /// See change_log::cached.
  std::vector<log_entry> read(log_index first, std::size_t bytes_max) const;
  bool contains(log_index index) const;

 private:
  std::uint64_t bytes_max_;
  std::uint64_t bytes_ = 0;
  std::deque<log_entry> entries_;
};

}  // namespace understudy
