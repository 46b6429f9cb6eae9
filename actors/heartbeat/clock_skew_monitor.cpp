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
  const auto distance = std::abs(offset);
  const bool is_skewed = distance > (state.is_skewed ? clock_skew_max_ms / 2 : clock_skew_max_ms);
  if (is_skewed == state.is_skewed) return state.changing_since.reset();
  if (!state.changing_since) state.changing_since = now;
  if (now - *state.changing_since < confirmation_delay) return;
  state.is_skewed = is_skewed;
  state.changing_since.reset();
  const auto description = is_skewed ? "is " + seconds_text(distance) +
                                           (offset > 0 ? " ahead of" : " behind") +
                                           " the other nodes' clocks"
                                     : std::string{"is in sync again"};
  node_.ports.log->write(severity::event, "the clock of " + target.name + " " + description +
                                              " (seen from " + node_.name + ")");
}

void clock_skew_monitor::forget(const peer& target) {
  clocks_.erase(target.id);
  node_.metrics->remove_gauge(offset_metric, {{"node", target.name}});
}

}  // namespace understudy
