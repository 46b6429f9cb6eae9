#include "actors/failover/active_active/router/call.hpp"

#include <algorithm>

namespace understudy {

namespace {

duration resend_timeout(const attempt& a, const call_timing& timing) {
  return timing.attempt_timeout * (1u << std::min(a.send_count - 1, 10u));
}

}  // namespace

bool call::is_in_doubt() const {
  return std::ranges::any_of(attempts, [](const attempt& a) { return !a.rejected; });
}

bool call::is_waiting_for(std::size_t target) const {
  return std::ranges::any_of(attempts, [target](const attempt& a) {
    return a.target == target && !a.rejected && !a.timed_out;
  });
}

bool call::has_tried(std::size_t target) const {
  return std::ranges::any_of(attempts, [target](const attempt& a) { return a.target == target; });
}

const attempt* call::latest_open_attempt() const {
  auto it = std::find_if(attempts.rbegin(), attempts.rend(),
                         [](const attempt& a) { return !a.rejected && !a.timed_out; });
  return it == attempts.rend() ? nullptr : &*it;
}

bool is_overdue(const call& c, time_point now) {
  const auto since = c.attempts.empty() ? c.submitted_at : c.attempts.back().sent_at;
  return now - since >= (c.deadline - c.submitted_at) / 4;
}

call_step next_step(const call& c, time_point now, const call_timing& timing) {
  if (now >= c.deadline) return call_step::expire;
  if (!c.is_in_doubt()) return call_step::send;
  const auto* newest = c.latest_open_attempt();
  if (!c.idempotent) {
    const auto& only = c.attempts.back();
    return now - only.sent_at >= resend_timeout(only, timing) ? call_step::resend : call_step::wait;
  }
  if (c.attempts.size() >= attempts_max) return call_step::wait;
  if (newest == nullptr) return call_step::retry;
  if (now - newest->sent_at >= timing.attempt_timeout) return call_step::retry;
  return !c.hedged && now - newest->sent_at >= timing.hedge_delay ? call_step::hedge
                                                                  : call_step::wait;
}

time_point next_step_at(const call& c, time_point now, const call_timing& timing) {
  auto next = now + (c.is_in_doubt() ? timing.budget_poll_interval : timing.unsent_retry_interval);
  if (const auto* newest = c.latest_open_attempt(); newest != nullptr) {
    const bool may_hedge = c.idempotent && !c.hedged;
    next = newest->sent_at + (may_hedge      ? timing.hedge_delay
                              : c.idempotent ? timing.attempt_timeout
                                             : resend_timeout(*newest, timing));
    if (next <= now) next = now + timing.budget_poll_interval;
  }
  return std::min(next, c.deadline);
}

}  // namespace understudy
