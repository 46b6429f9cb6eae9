#include "actors/heartbeat/clock_skew_monitor.hpp"

#include <cstdlib>
#include <string>

namespace understudy {

namespace {

/// How long a change must persist before being reported. A delayed heartbeat makes the sender's
/// clock appear to be behind, but only briefly.
constexpr std::chrono::seconds confirmation_delay{3};
constexpr double second_ms = 1000;
constexpr auto offset_metric = "understudy_clock_offset_seconds";

/// Formats a positive time with one decimal, for example "2.5 s".
std::string seconds_text(std::int64_t ms) {
  return std::to_string(ms / 1000) + "." + std::to_string(ms % 1000 / 100) + " s";
}

}  // namespace

void clock_skew_monitor::check(const peer& target) {
  const auto now = node_.ports.clock->now();
  const auto offset = node_.clock_offset_ms(target.id);
  auto [it, added] = clocks_.try_emplace(target.id);
  auto& state = it->second;
  if (added)
    state.offset_gauge = node_.metrics->make_gauge(
        offset_metric,
        "Offset of the node's wall clock from the other nodes' clocks; positive if ahead",
        {{"node", target.name}});
  state.offset_gauge.set(static_cast<double>(offset) / second_ms);

  // Skew ends only at half of the limit, so that an offset near the limit does not flap.
  const auto distance = std::abs(offset);
  const auto limit_ms = state.is_skewed ? clock_skew_max_ms / 2 : clock_skew_max_ms;
  const bool is_skewed = distance > limit_ms;
  if (is_skewed == state.is_skewed) {
    state.changing_since.reset();
    return;
  }

  // Believe a change only once it has lasted.
  if (!state.changing_since) state.changing_since = now;
  if (now - *state.changing_since < confirmation_delay) return;
  state.is_skewed = is_skewed;
  state.changing_since.reset();

  std::string description = "is in sync again";
  if (is_skewed) {
    const auto* direction = offset > 0 ? " ahead of" : " behind";
    description = "is " + seconds_text(distance) + direction + " the other nodes' clocks";
  }
  node_.ports.log->write(severity::event, "the clock of " + target.name + " " + description +
                                              " (seen from " + node_.name + ")");
}

void clock_skew_monitor::forget(const peer& target) {
  clocks_.erase(target.id);
  node_.metrics->remove_gauge(offset_metric, {{"node", target.name}});
}

}  // namespace understudy
