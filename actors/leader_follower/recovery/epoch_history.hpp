#pragma once
/// Which epoch each committed entry is of, as runs, also for entries that the log has let go of. It
/// tells whether an entry that a replica has to give up is one that the group has committed. Pure.
///
/// Part of a replica's state: made by applying entries, and in its snapshots. Bounded: of more runs
/// than `runs_max` the oldest are forgotten.
/// Source: Kafka's leader epoch cache (KIP-101).

#include "messages/ids.hpp"

#include <cstddef>
#include <deque>
#include <optional>
#include <string>
#include <string_view>

namespace understudy {

class epoch_history {
 public:
  explicit epoch_history(std::size_t ranges_max = 4096) : ranges_max_(ranges_max) {}

  /// The next committed entry.
  void record(understudy::epoch epoch, log_index index);
  /// nullopt: it is not committed yet, or forgotten.
  std::optional<understudy::epoch> epoch_at(log_index index) const;

  // -- in a snapshot
  void save(std::string& to) const;
  /// Takes over what save() wrote; false: the bytes are not well formed.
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

}  // namespace understudy
