#pragma once
/// The in-sync replica set: the followers that keep up with the leader. With `acknowledge = "all"`,
/// the leader replies to a client only after all of these followers have stored the write.
///
/// A new leader starts with every follower in the set. The leader removes a follower that lags
/// beyond the configured bound, and reports the removal in the diagnostic log. Replies that waited
/// only for that follower are then sent. A follower rejoins the set after catching up.
///
/// A follower's lag is the age of the oldest entry that the follower lacks, estimated by sampling
/// the end of the leader's log. A follower that stays slightly behind a steady stream of writes
/// therefore remains in sync, as does every follower of an idle group. The lag is never less than
/// the time since the follower's last reply.
///
/// Source: Kafka's in-sync replicas (replica.lag.time.max.ms).

#include "actors/replication/leader_follower/roles.hpp"
#include "messages/ids.hpp"
#include "runtime/ports/clock.hpp"

#include <algorithm>

namespace understudy::raft {

enum class sync_change : unsigned char { none, left, rejoined };

/// Measures the lag of one follower and tracks the follower's membership in the in-sync set.
class lag_tracker {
 public:
  explicit lag_tracker(time_point started_at = {})
      : caught_up_at_(started_at), sampled_at_(started_at) {}

  bool is_in_sync() const { return in_sync_; }
  /// Removes the follower from the in-sync set without reporting a change.
  void exclude() { in_sync_ = false; }

  /// Updates the lag from the follower's match index and the leader's last log index `last`.
  void update(log_index match, log_index last, time_point now) {
    if (match >= last)
      caught_up_at_ = now;
    else if (match >= sampled_index_)
      caught_up_at_ = sampled_at_;
    else
      return;
    sampled_index_ = last;
    sampled_at_ = now;
  }

  /// Excludes a pause of the leader from the lag, because the leader sent no entries during the
  /// pause.
  void discount_local_pause(duration pause, time_point now) {
    caught_up_at_ = std::min(now, caught_up_at_ + pause);
    sampled_at_ = std::min(now, sampled_at_ + pause);
  }

  duration lag(time_point last_contact, time_point now) const {
    return now - std::min(caught_up_at_, last_contact);
  }

  /// Updates is_in_sync() and returns the change. A follower that is not `eligible` is never in
  /// sync. A follower rejoins only at half of `lag_max`, so that a borderline follower does not
  /// flap.
  sync_change evaluate(time_point last_contact, time_point now, duration lag_max, bool eligible) {
    const auto behind = lag(last_contact, now);
    if (in_sync_ && (!eligible || behind > lag_max)) {
      in_sync_ = false;
      return sync_change::left;
    }
    if (!in_sync_ && eligible && behind <= lag_max / 2) {
      in_sync_ = true;
      return sync_change::rejoined;
    }
    return sync_change::none;
  }

 private:
  bool in_sync_ = true;
  /// The latest time for which the follower has all entries that the leader had then.
  time_point caught_up_at_;
  log_index sampled_index_;  ///< The leader's last log index at `sampled_at_`.
  time_point sampled_at_;
};

struct tracked_follower;

namespace in_sync {

/// Publishes the size of the in-sync set as a metric.
void update_gauge(leader_actor* self);
/// Updates the lag of `follower`. Call after each append reply.
void update(leader_actor* self, tracked_follower& follower);
/// Removes lagging followers from the in-sync replica set and adds followers that have caught up.
/// Call periodically. Returns true if the set changed.
bool update_set(leader_actor* self);
/// Returns the highest index that is durable on the leader and on every in-sync follower.
log_index min_match(leader_actor* self);

}  // namespace in_sync
}  // namespace understudy::raft
