#pragma once
/// Maps the index of each committed log entry to the entry's epoch (Raft term), even after log
/// compaction. A replica uses the history to determine whether a locally truncated entry was
/// committed by the group. This module does no I/O.
///
/// The history is part of the replicated state: applying entries builds the history, and snapshots
/// include the history. One index range is stored per epoch. Beyond `ranges_max` ranges, the oldest
/// range is discarded.
///
/// Source: Kafka's leader epoch cache (KIP-101).

#include "messages/ids.hpp"

#include <cstddef>
#include <deque>
#include <optional>
#include <string>
#include <string_view>

namespace understudy::raft {

class epoch_history {
 public:
  explicit epoch_history(std::size_t ranges_max = 4096) : ranges_max_(ranges_max) {}

  /// Records the epoch of the next committed entry.
  void record(understudy::epoch epoch, log_index index);
  /// Returns the epoch (Raft term) of the log entry at `index`. Returns nullopt if the entry is not
  /// recorded yet, or is so old that its epoch was discarded.
  std::optional<understudy::epoch> epoch_at(log_index index) const;

  // Appends the snapshot encoding of the history to `to`.
  void save(std::string& to) const;
  /// Replaces the history with the output of save(). Returns false if the bytes are malformed.
  [[nodiscard]] bool load(std::string_view from);

 private:
  struct epoch_range {
    log_index first;
    understudy::epoch epoch;
  };
  std::size_t ranges_max_;
  std::deque<epoch_range> ranges_;
  log_index last_index_;
};

}  // namespace understudy::raft
