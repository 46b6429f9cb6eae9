#pragma once
/// Decides when a starting replica has caught up with its peers, which makes the node ready.
///
/// Under load, a replica never has all entries of its peers at one moment. The tracker therefore
/// works in rounds. A round samples the position of the peers, and succeeds if the replica reaches
/// that position within `round_max`. The replica then lags by at most `round_max`. The result stays
/// true until restart(), so that a short delay does not remove the node from a load balancer.
///
/// Source: Raft thesis (Ongaro 2014), 4.2.1.

#include "runtime/ports/clock.hpp"

#include <optional>

namespace understudy {

/// `Position` is a log index or a version vector.
template <class Position>
class catch_up_tracker {
 public:
  static constexpr duration round_max = std::chrono::milliseconds{500};

  bool is_caught_up() const { return caught_up_; }
  /// Returns the position that the current round waits for, or nullopt if no round is running.
  const std::optional<Position>& target() const { return target_; }

  /// Advances the rounds. `peers` is the newest known position of the peers. `has_reached(p)` must
  /// return true if the local replica has applied and synced all entries up to the position `p`.
  template <class Predicate>
  void update(const Position& peers, time_point now, const Predicate& has_reached) {
    if (caught_up_) return;
    if (!target_ || now - round_started_at_ > round_max) {
      target_ = peers;
      round_started_at_ = now;
    }
    if (has_reached(*target_)) finish();
  }
  /// Records that the replica has caught up, for example because the replica has won an election.
  void finish() {
    caught_up_ = true;
    target_.reset();
  }
  /// Records that the replica is far behind again, for example because it needs a snapshot.
  void restart() { caught_up_ = false; }

 private:
  bool caught_up_ = false;
  std::optional<Position> target_;
  time_point round_started_at_{};
};

}  // namespace understudy
