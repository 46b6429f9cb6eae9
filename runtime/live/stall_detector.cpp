#include "runtime/live/stall_detector.hpp"

#include <algorithm>
#include <bit>
#include <string>
#include <utility>

namespace us {

namespace {

using namespace std::chrono_literals;
using std::chrono::milliseconds;

constexpr milliseconds slow_handler = 100ms;
constexpr milliseconds look_every = 50ms;  // at least
constexpr milliseconds long_work = 1s;
constexpr milliseconds stopped_min = 500ms;  ///< a busy machine lets a thread wait for less

milliseconds to_ms(duration d) {
  return std::chrono::duration_cast<milliseconds>(d);
}

}  // namespace

milliseconds stall_detector::look(const node_context& node) {
  const auto now = node.ports.clock->now();
  look_for_stop(node, now);
  look_at_handler(node, now);
  const time_point turned{duration{turned_.load(std::memory_order_relaxed)}};
  const auto since = turned == time_point{} ? 0ms : to_ms(now - turned);
  const auto busy = since > 2 * node.timing.heartbeat ? since : 0ms;
  look_at_work(node, busy == 0ms ? busy : to_ms(now - std::max(turned, runs_since_)));
  return busy;
}

void stall_detector::look_for_stop(const node_context& node, time_point now) {
  const auto before = std::exchange(looked_, now);
  const auto away = now - before;
  if (before == time_point{} || away < stopped_min) return;
  runs_since_ = now;
  seen_.first += away;
  if (away >= long_work)
    node.ports.log->write(severity::event,
                          node.name + " did not run for " + std::to_string(to_ms(away).count()) +
                              " ms: its process or its machine was stopped, or far too busy");
}

stall_detector::seen_run stall_detector::running(time_point now) const {
  for (;;) {
    const auto before = runs_.load(std::memory_order_acquire);
    const auto* what = running_.load(std::memory_order_relaxed);
    std::atomic_thread_fence(std::memory_order_acquire);
    if (before % 2 == 0 && runs_.load(std::memory_order_relaxed) == before)
      return {before, what, now, now};
  }
}

void stall_detector::look_at_handler(const node_context& node, time_point now) {
  const auto run = running(now);
  if (run.number == seen_.number) {
    seen_.last = now;
    return;
  }
  const auto was = std::exchange(seen_, run);
  // It may have begun one look earlier, and have ended one later.
  if (was.what == nullptr || was.length() < slow_handler - look_every) return;
  auto slow = node.metrics->make_counter("understudy_slow_handlers_total",
                                         "Handlers that held up their node for 100 ms or more",
                                         {{"handler", was.what}});
  slow.add();
  const auto count = static_cast<std::uint64_t>(slow.value());
  if (count > 16 && !std::has_single_bit(count)) return;
  node.ports.log->write(
      severity::warning, "slow_handler",
      {{"handler", was.what}, {"took_ms", to_ms(now - was.first).count()}, {"count", count}});
}

void stall_detector::look_at_work(const node_context& node, milliseconds busy) {
  if (busy < long_work) to_tell_ = long_work;
  if (busy < to_tell_) return;
  to_tell_ = 2 * busy;
  const bool one = 2 * seen_.length() >= busy;
  const std::string what = !one                    ? "many requests at once"
                           : seen_.what != nullptr ? seen_.what
                                                   : "one piece of work";
  node.ports.log->write(severity::event, node.name + " has been at " + what + " for " +
                                             std::to_string(busy.count()) +
                                             " ms: nothing else goes on there meanwhile");
}

}  // namespace us
