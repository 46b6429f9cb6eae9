#include "actors/replication/leader_follower/reads/staleness_bound.hpp"

#include <algorithm>

namespace understudy::raft {

void staleness_bound::add(const read_index_sample& sample, log_index applied) {
  const auto latest = latest_sample_time();
  if (latest && sample.as_of <= *latest) return;

  // A later leader may return a lower read index than an earlier leader. The newer sample still
  // covers all earlier commits and supersedes the older samples.
  while (!unapplied_.empty() && unapplied_.back().index >= sample.index) unapplied_.pop_back();

  // Keep the oldest samples, which will be applied first. Dropping one only delays as_of().
  if (unapplied_.size() == unapplied_max) unapplied_.pop_back();
  unapplied_.push_back(sample);
  on_applied(applied);
}

void staleness_bound::on_applied(log_index applied) {
  while (!unapplied_.empty() && unapplied_.front().index <= applied) {
    const auto& sample = unapplied_.front();
    as_of_ = std::max(as_of_.value_or(sample.as_of), sample.as_of);
    time_ms_ = std::max(time_ms_, sample.time_ms);
    unapplied_.pop_front();
  }
}

std::optional<time_point> staleness_bound::latest_sample_time() const {
  return unapplied_.empty() ? as_of_ : unapplied_.back().as_of;
}

std::optional<time_point> required_as_of(const read_policy& policy, time_point arrived_at) {
  if (policy.mode == read_policy::kind::local) return std::nullopt;
  return arrived_at - policy.staleness;
}

bool can_serve_read(const read_policy& policy, time_point arrived_at, log_index applied,
                    std::optional<time_point> as_of) {
  // The client has seen a newer state, for example its own write.
  if (applied < policy.min_index) return false;

  const auto required = required_as_of(policy, arrived_at);
  if (!required) return true;
  return as_of && *as_of >= *required;
}

}  // namespace understudy::raft
