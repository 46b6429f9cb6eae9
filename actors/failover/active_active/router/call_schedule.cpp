#include "actors/failover/active_active/router/call_schedule.hpp"

namespace understudy {

namespace {

/// A timer that fires later than this indicates a local pause.
constexpr duration timer_lateness_max = std::chrono::milliseconds{50};

/// The time that the router gets to read its replies after a local pause.
constexpr duration pause_grace_period = std::chrono::milliseconds{10};

}  // namespace

std::optional<call_schedule::wakeup> call_schedule::arm() {
  if (queue_.empty()) return std::nullopt;
  const auto earliest = queue_.top().when;
  if (armed_for_ && *armed_for_ <= earliest) return std::nullopt;
  armed_for_ = earliest;
  return wakeup{earliest};
}

std::optional<call_schedule::wakeup> call_schedule::on_wakeup(wakeup fired, time_point now) {
  if (armed_for_ == fired.when) armed_for_.reset();
  if (fired.postponed || now - fired.when <= timer_lateness_max) return std::nullopt;
  armed_for_ = now + pause_grace_period;
  return wakeup{.when = *armed_for_, .postponed = true};
}

std::optional<request_sequence> call_schedule::pop_due(time_point now) {
  if (queue_.empty() || queue_.top().when > now) return std::nullopt;
  const auto id = queue_.top().id;
  queue_.pop();
  return id;
}

}  // namespace understudy
