#pragma once
/// The in-memory index of a replica's write-ahead log. For each entry, the index holds the epoch
/// (Raft term) and the file location: a segment file and an offset in that file.
///
/// The index takes four bytes per entry for the offset. Epochs and segment numbers are run-length
/// encoded. An entry's epoch is indexed when the entry is appended. The location is indexed later,
/// when the entry is assigned to a group commit (a batch of records that are written together).
///
/// Invariants: log indexes are contiguous, epochs never decrease, and offsets increase within a
/// segment.

#include "messages/ids.hpp"

#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

namespace understudy {

/// Maps each log index to the epoch of the entry.
class entry_epochs {
 public:
  /// Removes all entries. The next entry follows `base_index`, whose epoch is `epoch`.
  void reset(log_index base_index, understudy::epoch epoch);
  void push(understudy::epoch epoch);
  /// Removes the entries after `last`. If `last` is below first() - 1, acts like reset(last,
  /// epoch_of_last).
  void truncate_after(log_index last, understudy::epoch epoch_of_last);

  /// Removes the entries through `index`, which must be in [first() - 1, last()].
  void compact_through(log_index index);

  log_index first() const { return base_index_.next(); }
  log_index last() const { return last_; }
  understudy::epoch last_epoch() const { return runs_.empty() ? base_epoch_ : runs_.back().epoch; }
  /// Returns the epoch of an entry, or nullopt if `index` is outside [first() - 1, last()].
  std::optional<understudy::epoch> at(log_index index) const;

 private:
  struct run {
    log_index first;
    understudy::epoch epoch;
  };
  log_index base_index_;
  understudy::epoch base_epoch_;
  log_index last_;
  std::vector<run> runs_;
};

struct entry_location {
  std::uint64_t segment = 0;  ///< Segment number.
  std::uint64_t offset = 0;   ///< Byte offset within the segment.
};

/// Maps each log index to the entry's location in the segment files.
class entry_locations {
 public:
  void reset(log_index base_index);
  void push(const entry_location& location);
  void truncate_after(log_index last);
  void compact_through(log_index index);

  log_index first() const { return base_index_.next(); }
  log_index last() const { return {base_index_.value + offsets_.size()}; }
  /// Returns the index of the first entry in a segment after `segment`, or last().next() if no such
  /// entry exists.
  log_index first_after_segment(std::uint64_t segment) const;
  /// Returns the location of an entry. `index` must be in [first(), last()].
  entry_location at(log_index index) const;
  /// Returns the offsets of consecutive entries in one segment, starting with entry `first`.
  /// Includes each entry that starts less than `bytes_max` bytes after entry `first`, and always at
  /// least one entry.
  std::vector<std::uint64_t> segment_offsets(log_index first, std::uint64_t bytes_max) const;

 private:
  struct run {
    log_index first;
    std::uint64_t segment;
  };
  std::vector<run>::const_iterator run_of(log_index index) const;
  std::uint64_t offset_of(log_index index) const;

  log_index base_index_;
  // Offset of each entry within its segment file, in units of 8 bytes.
  std::deque<std::uint32_t> offsets_;
  std::vector<run> runs_;
};

}  // namespace understudy
