#include "runtime/live/posix/stall_detector.hpp"

#include "runtime/entity/entity_host.hpp"

#include <algorithm>
#include <bit>
#include <csignal>
#include <cstdlib>
#include <ctime>
#include <string>
#include <utility>

namespace understudy {

namespace {

using namespace std::chrono_literals;
using std::chrono::milliseconds;

constexpr milliseconds slow_handler_min = 100ms;
constexpr milliseconds stall_report_min = 1s;
/// A gap of this length between two checks counts as a process pause. Scheduling delays on a loaded
/// machine are shorter.
constexpr milliseconds process_pause_min = 500ms;
/// The checks from the event about an endless handler to the signal, in which the log is written.
constexpr unsigned checks_until_signal = 4;
/// The checks after which the process exits without the signal, which process 1 of a container
/// ignores once the crash ledger has handled it.
constexpr unsigned checks_until_exit = 100;

duration cpu_time_of(pthread_t thread) {
  clockid_t id{};
  timespec time{};
  if (::pthread_getcpuclockid(thread, &id) != 0 || ::clock_gettime(id, &time) != 0) return {};
  return std::chrono::seconds{time.tv_sec} + std::chrono::nanoseconds{time.tv_nsec};
}

milliseconds to_ms(duration d) {
  return std::chrono::duration_cast<milliseconds>(d);
}

}  // namespace

milliseconds stall_detector::check(const node_context& node) {
  const auto now = node.ports.clock->now();
  check_process_pause(node, now);
  check_slow_handler(node, now);
  check_endless_handler(node);
  const time_point last_iteration{duration{last_iteration_.load(std::memory_order_relaxed)}};
  const auto elapsed = last_iteration == time_point{} ? 0ms : to_ms(now - last_iteration);
  const auto busy = elapsed > 2 * node.timing.heartbeat ? elapsed : 0ms;
  report_stall(node, busy == 0ms ? busy : to_ms(now - std::max(last_iteration, resumed_at_)));
  return busy;
}

void stall_detector::check_process_pause(const node_context& node, time_point now) {
  const auto before = std::exchange(checked_at_, now);
  const auto gap = now - before;
  if (before == time_point{} || gap < process_pause_min) return;
  resumed_at_ = now;
  sample_.first_seen += gap;
  sample_.last_seen += gap;
  if (gap >= stall_report_min)
    node.ports.log->write(severity::event,
                          node.name + " did not run for " + std::to_string(to_ms(gap).count()) +
                              " ms: the process or the machine was paused or severely overloaded");
}

stall_detector::handler_sample stall_detector::sample_handler(time_point now) const {
  for (;;) {
    const auto before = sequence_.load(std::memory_order_acquire);
    const auto* label = current_handler_.load(std::memory_order_relaxed);
    const auto key_size = key_size_.load(std::memory_order_relaxed);
    std::string key;
    for (std::size_t i = 0; i < std::min(key_size, key_.size()); ++i)
      key += key_[i].load(std::memory_order_relaxed);
    if (key_size > key_.size()) key += "...";
    std::atomic_thread_fence(std::memory_order_acquire);
    if (before % 2 == 0 && sequence_.load(std::memory_order_relaxed) == before)
      return {before, label,
              now,    now,
              {},     label ? cpu_time_of(loop_thread_.load()) : duration{},
              0,      std::move(key)};
  }
}

void stall_detector::check_slow_handler(const node_context& node, time_point now) {
  const auto current = sample_handler(now);
  if (current.sequence == sample_.sequence) {
    // A read from a cache waits for no disk, so only the time without CPU use is excused.
    const auto computed = current.cpu_time - std::exchange(sample_.cpu_time, current.cpu_time);
    if (current.label != nullptr && *is_loop_reading_disk_.load())
      sample_.disk_wait += std::max(now - sample_.last_seen - computed, duration{});
    sample_.last_seen = now;
    return;
  }
  const auto previous = std::exchange(sample_, current);
  // The handler may have started before the first sample and ended after the last sample, so the
  // threshold is reduced by one check interval.
  if (previous.label == nullptr || previous.length() < slow_handler_min - check_interval) return;
  auto slow = node.metrics->make_counter(
      "understudy_slow_handlers_total",
      "Handler invocations that blocked the event loop for 100 ms or more",
      {{"handler", previous.label}});
  slow.add();
  const auto count = static_cast<std::uint64_t>(slow.value());
  if (count > 16 && !std::has_single_bit(count)) return;
  const log_field handler{"handler", previous.label};
  const log_field took{"took_ms", to_ms(now - previous.first_seen).count()};
  if (previous.key.empty())
    return node.ports.log->write(severity::warning, "slow_handler",
                                 {handler, took, {"count", count}});
  node.ports.log->write(severity::warning, "slow_handler",
                        {handler, {"key", previous.key}, took, {"count", count}});
}

void stall_detector::check_endless_handler(const node_context& node) {
  if (sample_.label == nullptr || sample_.length() - sample_.disk_wait < node.timing.stall_timeout)
    return;
  const auto checks = sample_.overdue_checks++;
  const auto cause = std::string{"the handler "} + sample_.label +
                     " has not returned within stall_timeout_ms (" +
                     std::to_string(node.timing.stall_timeout.count()) + ")";
  if (on_stall_) {
    if (checks > 0) return;
    if (node.entity_host->has_app()) node.entity_host->crashes().record_stall(*loop_work_.load());
    return on_stall_(cause);
  }
  if (checks == 0) node.ports.log->write(severity::event, node.name + " aborts, because " + cause);
  if (end_process_) return checks == checks_until_signal ? end_process_() : void();
  if (checks == checks_until_signal) ::pthread_kill(loop_thread_.load(), SIGABRT);
  if (checks == checks_until_exit) std::_Exit(128 + SIGABRT);
}

void stall_detector::report_stall(const node_context& node, milliseconds busy) {
  if (busy < stall_report_min) next_report_ = stall_report_min;
  if (busy < next_report_) return;
  next_report_ = 2 * busy;
  const bool single_handler = 2 * sample_.length() >= busy;
  const std::string label = !single_handler            ? "many short handlers"
                            : sample_.label != nullptr ? sample_.label
                                                       : "an unlabeled handler";
  node.ports.log->write(severity::event, node.name + " has been busy with " + label + " for " +
                                             std::to_string(busy.count()) +
                                             " ms: the node's event loop is blocked");
}

}  // namespace understudy
