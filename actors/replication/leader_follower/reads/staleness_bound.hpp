#pragma once
/// Tracks an upper bound on the staleness of a replica's state, for follower reads. This module
/// does no I/O.
///
/// The bound comes from the read index protocol (Raft thesis, 6.4). The replica sends ReadIndex at
/// local time T. The leader confirms its leadership after receiving the request and replies with an
/// index. Once the replica has applied that index, the local state contains every write committed
/// before T. Only the replica's own clock is involved, and the bound stays valid across leader
/// changes.

#include "messages/ids.hpp"
#include "runtime/core/calls/read_policy.hpp"
#include "runtime/ports/clock.hpp"

#include <deque>
#include <optional>

namespace understudy::raft {

/// The result of one ReadIndex request: every write committed before the local time `as_of` has a
/// log index of at most `index`. `time_ms` is the time of the group's replicated clock in the
/// leader's reply, or 0 if unknown.
struct read_index_sample {
  time_point as_of;
  log_index index;
  std::int64_t time_ms = 0;
};

class staleness_bound {
 public:
  /// Records the result of a ReadIndex request. `applied` is the replica's applied log index.
  /// Ignores a result that is not newer than all earlier results.
  void add(const read_index_sample& sample, log_index applied);
  /// Advances as_of() using the ReadIndex results whose log index has now been applied. Call after
  /// the applied index increases.
  void on_applied(log_index applied);

  /// Returns the latest time T such that the state contains every write committed before T, or
  /// nullopt if unknown.
  std::optional<time_point> as_of() const { return as_of_; }
  /// Returns the time of the Raft group's replicated clock that corresponds to the local time
  /// as_of().
  std::int64_t time_ms() const { return time_ms_; }
  /// Returns the send time of the newest answered ReadIndex request, even if the returned log index
  /// is not applied yet. Returns nullopt if no request has been answered.
  std::optional<time_point> latest_sample_time() const;

 private:
  static constexpr std::size_t unapplied_max = 64;
  std::optional<time_point> as_of_;
  std::int64_t time_ms_ = 0;
  /// ReadIndex results whose log index is not applied yet, sorted by both time and index.
  std::deque<read_index_sample> unapplied_;
};

/// Returns the time T such that a read that arrived at `arrived_at` must see every write committed
/// before T. Returns nullopt if `policy` accepts any staleness.
std::optional<time_point> required_as_of(const read_policy& policy, time_point arrived_at);

/// Returns true if the local state satisfies both the minimum index and the staleness bound of
/// `policy`. `applied` is the applied index, or none while the state is not consistent.
bool can_serve_read(const read_policy& policy, time_point arrived_at, log_index applied,
                    std::optional<time_point> as_of);

}  // namespace understudy::raft
