#pragma once
/// Helpers for corrupted files: confirming the corruption, and salvaging the readable log entries.
///
/// Corruption counts as confirmed only if two reads find the corruption at the same location. A
/// transient memory or bus error must not cause the node to discard intact data.

#include "runtime/ports/disk.hpp"
#include "runtime/storage/log/change_log.hpp"

#include <optional>
#include <string>
#include <vector>

namespace understudy {

/// Returns the `io_failed` error for two reads of the same location that returned different bytes.
inline failure inconsistent_reads_error(const std::string& location) {
  return {errc::io_failed,
          location + ": reads differ from each other; check this machine's disk and memory"};
}

/// Calls `read`, and calls `read` a second time if the result is `corrupted`. Returns the result of
/// the last call, or `io_failed` if the second call fails with a different error than the first
/// call.
template <class F>
auto retry_if_corrupted(const F& read) -> decltype(read()) {
  auto first = read();
  if (first || first.error().code != errc::corrupted) return first;
  auto second = read();
  if (second || second.error().text == first.error().text) return second;
  return inconsistent_reads_error(first.error().text + "; " + second.error().text);
}

/// Returns the readable entries of one segment of a corrupted log, in file order.
/// `segment_position` counts the log's segments from 0, oldest first. Returns nullopt if the
/// position is past the last segment.
result<std::optional<std::vector<entry_bytes>>> salvage_entries(disk& storage,
                                                                const std::string& directory,
                                                                std::size_t segment_position);

}  // namespace understudy
