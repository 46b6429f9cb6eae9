#pragma once
/// What a change log knows of its entries without the disk: epochs, and where each lies.
///
/// Compact: four bytes an entry (its offset); epochs and segments are kept as runs. Epochs are
/// known as soon as an entry is appended, places once its group is put together.
/// Invariants: indices are contiguous; epochs never decrease; a segment's offsets grow.

#include "messages/ids.hpp"

#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

namespace understudy {

class entry_epochs {
 public:
  /// Empties it: the next entry comes after `before`, whose epoch is `epoch`.
  void reset(log_index base_index, understudy::epoch epoch);
  void push(understudy::epoch epoch);
  /// `last` below the first entry resets it to begin after `last` with `epoch_of_last`.
  void truncate_after(log_index last, understudy::epoch epoch_of_last);

  /// Forgets entries up to `index`, which is in [first() - 1, last()].
  void compact_through(log_index index);

  log_index first() const { return base_index_.next(); }
  log_index last() const { return last_; }
  understudy::epoch last_epoch() const { return runs_.empty() ? base_epoch_ : runs_.back().epoch; }
  /// nullopt outside [first() - 1, last()].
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
  std::uint64_t segment = 0;  ///< number
  std::uint64_t offset = 0;   ///< bytes
};

class entry_locations {
 public:
  void reset(log_index base_index);
  void push(const entry_location& location);
  void truncate_after(log_index last);
  void compact_through(log_index index);

  log_index first() const { return base_index_.next(); }
  log_index last() const { return {base_index_.value + offsets_.size()}; }
  /// The first entry that lies in a segment after `segment`; last().next() when there is none.
  log_index first_after_segment(std::uint64_t segment) const;
  /// Precondition: the index is in it.
  entry_location at(log_index index) const;
  /// Offsets of the entries from `first` on that lie in its segment, while the distance to the
  /// first is below `bytes_max`; at least one.
  std::vector<std::uint64_t> segment_offsets(log_index first, std::uint64_t bytes_max) const;

 private:
  struct run {
    log_index first;
    std::uint64_t segment;
  };
  std::vector<run>::const_iterator run_of(log_index index) const;
  std::uint64_t offset_of(log_index index) const;

  log_index base_index_;
  std::deque<std::uint32_t> offsets_;  // in units of 8 bytes
  std::vector<run> runs_;
};

}  // namespace understudy
