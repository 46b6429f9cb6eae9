#pragma once
/// Remembers the state of the local replica at its most recent heartbeats. A peer acknowledges
/// heartbeats by number. The history turns that number into the base of a delta-encoded version
/// vector, and into a local time for staleness and lag. Pure: no actor, no clock.

#include "actors/replication/multi_writer/crdt/version_vector.hpp"
#include "messages/ids.hpp"
#include "runtime/ports/clock.hpp"

#include <deque>
#include <utility>

namespace understudy::multi_writer {

class heartbeat_history {
 public:
  struct record {
    time_point recorded_at;
    crdt::version_vector durable_vector;
    log_index last_index;
    bool disk_full = false;
  };

  /// Starts the next heartbeat.
  void add(record state) {
    ++number_;
    records_.push_front(std::move(state));
    if (records_.size() > size_max) records_.pop_back();
  }
  /// Returns the number of the newest heartbeat, counted from 1. Returns 0 before the first one.
  std::uint64_t number() const { return number_; }
  /// Returns the state at heartbeat `number`, or null if the history does not contain it.
  const record* find(std::uint64_t number) const {
    return number <= number_ && number_ - number < records_.size() ? &records_[number_ - number]
                                                                   : nullptr;
  }
  const std::deque<record>& newest_first() const { return records_; }

 private:
  static constexpr std::size_t size_max = 64;

  std::uint64_t number_ = 0;
  std::deque<record> records_;
};

}  // namespace understudy::multi_writer
