#pragma once
/// A queue of batches that wait for a condition, such as a quorum, until a deadline. Pure: no
/// actor, no clock.
///
/// The owner calls release() whenever the condition may have changed, and periodically for the
/// deadlines. A batch that is ready overtakes older batches that still wait. For backpressure, the
/// queue counts the bytes of its batches.

#include "runtime/ports/clock.hpp"

#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

namespace understudy {

template <class Batch>
class wait_queue {
 public:
  explicit wait_queue(std::size_t bytes_max = SIZE_MAX) : bytes_max_(bytes_max) {}

  /// Returns true if a batch of `bytes` bytes fits within the bound.
  bool has_room(std::size_t bytes) const { return bytes_ + bytes <= bytes_max_; }
  /// Appends `batch`, even if the queue has no room.
  void push(Batch batch, std::size_t bytes, time_point deadline) {
    bytes_ += bytes;
    waiting_.push_back({std::move(batch), bytes, deadline});
  }
  /// Calls `try_finish(batch, overdue)` for each batch, oldest first, and removes the batches for
  /// which the call returns true. `overdue` is true once `now` has reached the batch's deadline.
  /// `try_finish` must not change the queue. Returns the total size of the removed batches.
  template <class F>
  std::size_t release(time_point now, F try_finish) {
    const auto bytes_before = bytes_;
    std::erase_if(waiting_, [&](entry& each) {
      if (!try_finish(each.batch, now >= each.deadline)) return false;
      bytes_ -= each.bytes;
      return true;
    });
    return bytes_before - bytes_;
  }

  bool empty() const { return waiting_.empty(); }

 private:
  struct entry {
    Batch batch;
    std::size_t bytes;
    time_point deadline;
  };

  std::size_t bytes_max_;
  std::size_t bytes_ = 0;
  std::vector<entry> waiting_;
};

}  // namespace understudy
