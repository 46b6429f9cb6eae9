#pragma once
/// The table of a client's batches that still have requests without an outcome.
///
/// The table assigns sequence numbers, finds the batch of a reply, and tracks which requests are
/// complete. The table has no clock and sends nothing.
///
/// Invariants: batches are ordered by sequence number. A reference to a batch stays valid until
/// `drop_completed` removes that batch, so an outcome callback may add batches.

#include "actors/client/attempt_history.hpp"
#include "actors/client/client_coordinator.hpp"
#include "messages/frame.hpp"

#include <cstddef>
#include <deque>
#include <vector>

namespace understudy {

/// The requests of one call of `service_client::submit`, with consecutive sequence numbers.
class pending_batch {
 public:
  pending_batch(request_sequence first, std::size_t count)
      : requests_in_frame(count), first_(first), completed_(count, false), pending_count_(count) {}

  request_sequence first() const { return first_; }
  /// Returns the sequence number after the batch's last request.
  request_sequence end() const { return {first_.value + completed_.size()}; }
  std::size_t pending_count() const { return pending_count_; }
  bool is_complete() const { return pending_count_ == 0; }
  /// Returns true if `request`, which must belong to the batch, has no outcome yet.
  bool is_pending(request_sequence request) const {
    return !completed_[request.value - first_.value];
  }
  /// Returns the first request without an outcome, or `end()` if the batch is complete.
  request_sequence first_pending() const;
  /// Returns true if the frame that is kept for retries (`encoded`) still contains requests that
  /// already have an outcome.
  bool frame_is_stale() const { return requests_in_frame > pending_count_; }
  /// Records that the pending `request` has an outcome. Call `pending_batches::complete` instead
  /// while the batch is in a table.
  void mark_completed(request_sequence request);

  /// The client session in which the batch is sent. None while the batch waits for a session.
  session_id session;
  bool needs_session = true;  ///< False for reads that are not linearizable.
  bool read_only = false;     ///< Executing the batch twice, or never, changes nothing.
  /// True if the batch is read-only only because of its read level. A leaderless service allows
  /// writes at every level.
  bool read_only_by_level = false;
  frame encoded;  ///< The SubmitBatch frame, kept for retries.
  std::size_t requests_in_frame;
  write_route route;   ///< The route that the frame `encoded` states.
  epoch pinned_epoch;  ///< The epoch in the envelope of `encoded`. See attempt_history.
  std::chrono::milliseconds timeout = {};  ///< Without the time for the transfer of a large batch.
  time_point deadline;
  std::uint64_t withdrawal_count = 0;  ///< user_directory::withdrawal_count() at the submission.
  attempt_history attempts;

 private:
  request_sequence first_;
  std::vector<bool> completed_;
  std::size_t pending_count_;
};

class pending_batches {
 public:
  /// Reserves `count` consecutive sequence numbers and returns the first number.
  request_sequence reserve(std::size_t count);
  /// Returns the sequence number that the next request will get.
  request_sequence next_sequence() const { return next_sequence_; }

  /// Appends `batch`, whose sequence numbers must be higher than all numbers in the table.
  pending_batch& add(pending_batch&& batch);

  /// Returns the batch of `request`, or null if the request is unknown.
  pending_batch* find(request_sequence request);
  /// Returns the batch of `request`, or null if the request is unknown or already has an outcome.
  pending_batch* find_pending(request_sequence request);

  /// Records that the pending `request` of `batch` has an outcome.
  void complete(pending_batch& batch, request_sequence request);

  /// Removes the complete batches at the front of the table.
  void drop_completed();

  /// Returns the number of requests without an outcome.
  std::size_t request_count() const { return request_count_; }

  /// Gives access to the batches, oldest first. `add` invalidates iterators, but not indexes.
  bool empty() const { return batches_.empty(); }
  std::size_t size() const { return batches_.size(); }
  pending_batch& operator[](std::size_t index) { return batches_[index]; }
  auto begin() { return batches_.begin(); }
  auto end() { return batches_.end(); }

 private:
  std::deque<pending_batch> batches_;
  request_sequence next_sequence_{1};
  std::size_t request_count_ = 0;
};

}  // namespace understudy
