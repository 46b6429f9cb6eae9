#pragma once
/// A queue of batches that wait for a condition, such as a quorum, until a deadline. Pure: no
/// actor, no clock.
///
/// The owner calls release() whenever the condition may have changed, and periodically for the
/// deadlines. A batch that is ready overtakes older batches that still wait. For backpressure, the
/// queue counts the bytes of its batches.

#include "actors/replication/replica/scheduling/progress_watch.hpp"
#include "runtime/node/limits/memory_account.hpp"
#include "runtime/ports/clock.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

namespace understudy {

template <class Batch>
class wait_queue {
 public:
  /// Creates a queue without a bound, for batches that the memory account counts elsewhere.
  wait_queue() : wait_queue(nullptr, SIZE_MAX) {}
  /// Creates a queue that takes up to `bytes_max` from the memory account of `node`.
  wait_queue(const node_context* node, std::size_t bytes_max)
      : bytes_max_(bytes_max), memory_(node, memory_use::replication) {}

  /// Returns true if a batch of `bytes` bytes fits within the bound.
  bool has_room(std::size_t bytes) const {
    return memory_.bytes() + bytes <= std::min(bytes_max_, memory_.limit());
  }
  /// Appends `batch`, even if the queue has no room.
  void push(Batch batch, std::size_t bytes, time_point deadline) {
    memory_.add(bytes);
    waiting_.push_back({std::move(batch), bytes, deadline});
  }
  /// Calls `try_finish(batch, overdue)` for each batch, oldest first, and removes the batches for
  /// which the call returns true. `overdue` is true once `now` has reached the batch's deadline.
  /// `try_finish` must not change the queue. Returns the total size of the removed batches.
  template <class F>
  std::size_t release(time_point now, F try_finish) {
    const auto bytes_before = memory_.bytes();
    std::erase_if(waiting_, [&](entry& each) {
      if (!try_finish(each.batch, now >= each.deadline)) return false;
      memory_.remove(each.bytes);
      return true;
    });
    return bytes_before - memory_.bytes();
  }

  bool empty() const { return waiting_.empty(); }
  /// Returns the mark of the overdue batches, which no longer wait for their condition.
  progress_mark progress(time_point now) const {
    for (const auto& each : waiting_)
      if (now >= each.deadline)
        return static_cast<std::uint64_t>(each.deadline.time_since_epoch().count());
    return std::nullopt;
  }

 private:
  struct entry {
    Batch batch;
    std::size_t bytes;
    time_point deadline;
  };

  std::size_t bytes_max_;
  memory_claim memory_;
  std::vector<entry> waiting_;
};

}  // namespace understudy
