#pragma once
/// The leader's set of followers that it waits for with `acknowledge = "all"`: all that keep up.
///
/// A leader begins with every follower in the set. One that lags beyond the bound leaves it, which
/// is reported; answers that waited for it then leave. One that has caught up comes back.
/// A follower's lag is the age of the oldest entry that it lacks, told from marks: where the log
/// ended when it was looked at, and when that was. A steady stream of writes so does not make a
/// follower lag that is always a little behind, and an idle group is in sync. One that was not
/// heard lags as long as its silence. Source: Kafka's in-sync replicas (replica.lag.time.max.ms).

#include "actors/leader_follower/roles.hpp"
#include "messages/ids.hpp"
#include "runtime/ports/clock.hpp"

#include <algorithm>

namespace understudy {

enum class sync_change : unsigned char { none, left, rejoined };

struct lag_tracker {
  bool in_sync = true;
  time_point caught_up_at;  ///< it had everything that there was then
  log_index sampled_index;  ///< the end of the log when it was marked
  time_point sampled_at;

  explicit lag_tracker(time_point started_at = {})
      : caught_up_at(started_at), sampled_at(started_at) {}

  /// `match`: durable there; `last`: the end of the leader's log.
  void update(log_index match, log_index last, time_point now) {
    if (match >= last)
      caught_up_at = now;
    else if (match >= sampled_index)
      caught_up_at = sampled_at;
    else
      return;
    sampled_index = last;
    sampled_at = now;
  }

  /// For so long the leader sent nothing: no follower lags for that.
  void discount_local_pause(duration pause, time_point now) {
    caught_up_at = std::min(now, caught_up_at + pause);
    sampled_at = std::min(now, sampled_at + pause);
  }

  duration lag(time_point last_contact, time_point now) const {
    return now - std::min(caught_up_at, last_contact);
  }

  /// `counts`: it did not lose its disk. Comes back at half the bound, so that one which is just
  /// too slow does not come and go.
  sync_change evaluate(time_point last_contact, time_point now, duration lag_max, bool eligible) {
    const auto behind = lag(last_contact, now);
    if (in_sync && (!eligible || behind > lag_max)) {
      in_sync = false;
      return sync_change::left;
    }
    if (!in_sync && eligible && behind <= lag_max / 2) {
      in_sync = true;
      return sync_change::rejoined;
    }
    return sync_change::none;
  }
};

struct follower_progress;

namespace in_sync {

/// To be called at the beginning: the metric of the set.
void update_gauge(leader_actor* self);
/// To be called when a follower has answered: looks how far it is.
void update(leader_actor* self, follower_progress& follower);
/// To be called now and then: takes followers out of the set and back. True: the set changed.
bool update_set(leader_actor* self);
/// Durable here and at every in-sync follower.
log_index min_match(leader_actor* self);

}  // namespace in_sync
}  // namespace understudy
