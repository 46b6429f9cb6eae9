#include "actors/replication/leader_follower/log/in_sync.hpp"

#include "actors/replication/leader_follower/leader.hpp"
#include "runtime/core/coverage.hpp"

#include <algorithm>

namespace understudy::raft::in_sync {

namespace {

using namespace std::chrono_literals;

/// Counts and logs that `follower` has left or rejoined the in-sync set.
void report_change(leader_actor* self, const tracked_follower& follower, sync_change change,
                   duration lag) {
  const auto& node = self->node();
  const bool left = change == sync_change::left;
  coverage_mark(left ? coverage_point::in_sync_shrunk : coverage_point::in_sync_expanded);
  const auto& group = self->group();
  if (left && node.metrics)
    node.metrics
        ->make_counter("understudy_in_sync_shrinks_total",
                       "Times that a follower was removed from the in-sync set",
                       group.labels({{"follower", self->name_of(follower.node)}}))
        .add();

  // The set affects clients only with acknowledgement `all`, so other modes log at a lower
  // severity.
  if (group.acknowledge.mode != acknowledgement::all)
    return node.ports.log->write(severity::info, left ? "in_sync_shrunk" : "in_sync_expanded",
                                 {{"service", group.name},
                                  {"follower", self->name_of(follower.node)},
                                  {"lag_ms", lag / 1ms}});

  const auto name = self->name_of(follower.node);
  const auto text = left ? name + " is no longer in sync with " + node.name + ": it lags " +
                               std::to_string(lag / 1ms) + " ms, and writes do not wait for it"
                         : name + " is in sync with " + node.name + " again";
  node.ports.log->write(group.partition_event_severity(), text);
}

}  // namespace

void update_gauge(leader_actor* self) {
  const auto& followers = self->state.followers;
  const auto in_sync_count = std::count_if(followers.begin(), followers.end(),
                                           [](auto& f) { return f.sync.is_in_sync(); });
  self->node()
      .metrics
      ->make_gauge(
          "understudy_in_sync_followers",
          "Followers in the leader's in-sync set, which writes with acknowledge = all wait for",
          self->group().labels())
      .set(static_cast<double>(in_sync_count));
}

void update(leader_actor* self, tracked_follower& follower) {
  follower.sync.update(follower.progress.match(), self->log().last_index(), self->now());
}

bool update_set(leader_actor* self) {
  auto& s = self->state;
  bool changed = false;
  for (auto& f : s.followers) {
    update(self, f);

    // A follower that has not replied to this leader yet is silent only since the election.
    const auto last_contact = std::max(f.contact.last_reply_at(), s.started_at);
    // Waiting for a follower is useful only if it stores the records and counts toward quorums.
    const bool is_eligible = f.counts_for_quorum() && !f.witness;
    const auto change = f.sync.evaluate(last_contact, self->now(),
                                        self->group().acknowledge.in_sync_lag, is_eligible);
    if (change == sync_change::none) continue;
    report_change(self, f, change, f.sync.lag(last_contact, self->now()));
    changed = true;
  }
  if (changed) update_gauge(self);
  return changed;
}

log_index min_match(leader_actor* self) {
  auto lowest = self->log().durable_index();
  for (const auto& f : self->state.followers)
    if (f.sync.is_in_sync()) lowest = std::min(lowest, f.progress.match());
  return lowest;
}

}  // namespace understudy::raft::in_sync
