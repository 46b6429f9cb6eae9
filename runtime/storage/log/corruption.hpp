#pragma once
/// What to do when files read wrongly: see whether they do so again, set them aside, and read what
/// is left.
///
/// Damage counts only when it is found twice at the same place. A memory or a bus that errs now and
/// then is no reason to give up what the disk holds.

#include "runtime/ports/disk.hpp"
#include "runtime/storage/log/change_log.hpp"

#include <optional>
#include <string>
#include <vector>

namespace understudy {

/// io_failed: the same place was read twice, and other bytes came.
inline failure inconsistent_reads_error(const std::string& location) {
  return {errc::io_failed,
          location + ": reads differ from each other; check this machine's disk and memory"};
}

/// Calls `read` once more when it finds something corrupted. Errors: those of `read`; io_failed
/// when the second reading finds other damage than the first.
template <class F>
auto retry_if_corrupted(const F& read) -> decltype(read()) {
  auto first = read();
  if (first || first.error().code != errc::corrupted) return first;
  auto second = read();
  if (second || second.error().text == first.error().text) return second;
  return inconsistent_reads_error(first.error().text + "; " + second.error().text);
}

/// Renames a directory to NAME.damaged, where people can look at it; an older one there is deleted.
/// Durable on return. No effect when there is no such directory.
status quarantine_directory(disk& storage, const std::string& directory);

/// The entries in a file of a damaged log that can still be read, in their order. `which`: of the
/// log's files, 0 is the oldest; nullopt: there are no more.
result<std::optional<std::vector<entry_bytes>>> salvage_entries(disk& storage,
                                                                const std::string& directory,
                                                                std::size_t segment_position);

}  // namespace understudy
