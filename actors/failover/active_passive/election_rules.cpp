#include "actors/failover/active_passive/election_rules.hpp"

#include "runtime/core/backoff.hpp"

#include <algorithm>

namespace understudy::active_passive::rules {

bool outranks(const claim& lhs, const claim& rhs) {
  if (lhs.epoch != rhs.epoch) return lhs.epoch > rhs.epoch;
  if (lhs.priority != rhs.priority) return lhs.priority > rhs.priority;
  return lhs.node < rhs.node;
}

std::size_t rank(const contender& own, const std::vector<contender>& others) {
  const auto precedes_own = [&own](const contender& other) {
    if (other.is_reluctant != own.is_reluctant) return own.is_reluctant;
    if (other.priority != own.priority) return other.priority > own.priority;
    return other.node < own.node;
  };
  return static_cast<std::size_t>(std::ranges::count_if(others, precedes_own));
}

refusal_series add_refusal(const std::optional<refusal_series>& earlier, time_point now,
                           const takeover_timing& own) {
  // After a burst, Linux sends one ICMP error per second to each host (icmp_ratelimit in icmp(7)).
  constexpr duration icmp_interval = std::chrono::seconds{1};
  const bool continues = earlier && now - earlier->latest < icmp_interval + own.timeout();
  return {continues ? earlier->first : now, now};
}

std::optional<time_point> departure_time(const refusal_series& refusals, time_point last_contact,
                                         const takeover_timing& peer) {
  if (last_contact > refusals.first) return std::nullopt;
  return last_contact + peer.pause_max();
}

time_point takeover_deadline(const active_observation& observed, const takeover_timing& timing,
                             std::size_t rank) {
  // A node that is known to be gone needs no timeout.
  if (observed.left_at) return *observed.left_at + timing.skew(rank);

  // Silence counts only from the time at which this node began to listen.
  const auto last_contact = observed.last_contact.value_or(observed.listening_since);
  return std::max(last_contact, observed.listening_since) + timing.timeout() + timing.skew(rank);
}

duration overlap_duration(duration own_active_for, duration own_ended_ago,
                          duration other_active_for) {
  // Both periods are measured back from the moment at which the local node stepped down.
  const auto other_active_before = other_active_for - own_ended_ago;
  return std::max(std::min(own_active_for, other_active_before), duration{0});
}

void flap_damper::record_activation(time_point now) {
  activations_.push_back(now);
  if (activations_.size() > activations_max_) activations_.pop_front();
}

bool flap_damper::is_damped(time_point now) const {
  if (activations_max_ == 0 || activations_.size() < activations_max_) return false;
  return now - activations_.front() < window_;
}

void give_way_backoff::record_failure(time_point now) {
  const backoff series{first_, factor_max * first_};
  const bool is_repeated = ends_at_ && now - *ends_at_ < series.longest;
  length_ = is_repeated ? series.next(length_) : series.first;
  ends_at_ = now + length_;
}

}  // namespace understudy::active_passive::rules
