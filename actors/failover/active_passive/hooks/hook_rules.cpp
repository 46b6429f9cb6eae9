#include "actors/failover/active_passive/hooks/hook_rules.hpp"

#include "runtime/core/backoff.hpp"

#include <algorithm>
#include <utility>

namespace understudy::active_passive {

std::string to_string(hook_kind kind) {
  constexpr const char* names[] = {"active", "passive", "fault", "fence"};
  return names[static_cast<std::size_t>(kind)];
}

namespace rules {

void hook_schedule::on_role_changed(const role_changed& change) {
  const auto want_once = [&](hook_kind kind) {
    if (!wanted_ || wanted_->kind != kind) want({kind, change.epoch, change.reason});
  };

  // Each activation runs the hook `active`, because it has a new epoch. A candidacy changes nothing
  // on the machine.
  switch (change.new_role) {
    case role::candidate: return;
    case role::active: return want({hook_kind::active, change.epoch, change.reason});
    case role::passive: return want_once(hook_kind::passive);
    case role::ineligible: break;
  }

  // The node is ineligible, and the cause decides whether that is a fault.
  switch (change.cause) {
    case obstacle_kind::maintenance:
    case obstacle_kind::link:
    case obstacle_kind::check:
    case obstacle_kind::conflict: return want_once(hook_kind::fault);
    default:
      // A start or a stop of the node says nothing about the health of its servers.
      if (wanted_ && wanted_->kind == hook_kind::active) want_once(hook_kind::passive);
  }
}

void hook_schedule::want(hook_call call) {
  wanted_ = std::move(call);
  // The hook is due at once. The outcome of a hook that still runs no longer counts.
  due_at_ = time_point::min();
  failures_.reset();
  if (running_) running_->is_superseded = true;
}

void hook_schedule::repeat_active(std::string reason) {
  const bool is_active = wanted_ && wanted_->kind == hook_kind::active;
  if (!is_active || due_at_) return;
  wanted_->reason = std::move(reason);
  due_at_ = time_point::min();
}

std::optional<hook_call> hook_schedule::start_next(time_point now) {
  const bool is_due = due_at_ && now >= *due_at_;
  if (running_ || !is_due) return std::nullopt;
  due_at_.reset();
  running_ = run{wanted_->kind};
  return wanted_;
}

void hook_schedule::on_ended(const status& outcome, time_point now) {
  const auto ended = *std::exchange(running_, std::nullopt);
  last_kind_ = ended.kind;
  last_error_.reset();
  if (!outcome) last_error_ = outcome.error().text;

  // The hook of the newer role is due already, whatever became of this one.
  if (ended.is_superseded) return;
  failures_ = outcome ? 0 : failures_.value_or(0) + 1;
  if (outcome) return;
  due_at_ = now + backoff{retry_min_, retry_max_}.delay(*failures_ - 1);
}

std::optional<hook_kind> hook_schedule::running() const {
  return running_ ? std::optional{running_->kind} : std::nullopt;
}

std::optional<time_point> hook_schedule::retry_at() const {
  return failures_ > 0u && !running_ ? due_at_ : std::nullopt;
}

std::optional<std::string> hook_schedule::last_error() const {
  return wanted_ && wanted_->kind == last_kind_ ? last_error_ : std::nullopt;
}

workload_state hook_schedule::state() const {
  if (!failures_) return workload_state::starting;
  if (*failures_ == 0) return workload_state::working;
  return *failures_ < failures_max ? workload_state::failing : workload_state::keeps_failing;
}

}  // namespace rules

}  // namespace understudy::active_passive
