#include "runtime/live/posix/stall_detector.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <csignal>
#include <cstdlib>
#include <cstring>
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
/// The checks from the event about an endless handler to the signal, in which the log is written
/// and the crash is announced.
constexpr unsigned checks_until_signal = 4;
/// The checks after which the process exits without the signal, which process 1 of a container
/// ignores once the crash recorder has handled it.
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

void stall_detector::set_current_handler(const running_work* work) {
  const auto sequence = sequence_.load(std::memory_order_relaxed);
  sequence_.store(sequence + 1, std::memory_order_relaxed);
  std::atomic_thread_fence(std::memory_order_release);
  current_handler_.store(work != nullptr ? work->handler : nullptr, std::memory_order_relaxed);
  if (work != nullptr) {
    const auto* bytes = reinterpret_cast<const char*>(&work->subject);
    for (auto& each : subject_) {
      std::uint64_t word = 0;
      std::memcpy(&word, bytes, sizeof word);
      each.store(word, std::memory_order_relaxed);
      bytes += sizeof word;
    }
    loop_thread_.store(::pthread_self(), std::memory_order_relaxed);
    is_loop_reading_disk_.store(&disk_wait_scope::flag_of_this_thread(), std::memory_order_release);
  }
  sequence_.store(sequence + 2, std::memory_order_release);
}

std::optional<blocking_handler> stall_detector::find_blocking_handler(
    const node_context& node) const {
  if (sample_.work.handler == nullptr) return std::nullopt;
  if (sample_.charged() <= 2 * node.timing.heartbeat) return std::nullopt;
  return blocking_handler{node.id, sample_.work.handler, sample_.work.subject, sample_.charged()};
}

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
    std::array<std::uint64_t, std::tuple_size_v<decltype(subject_)>> words{};
    for (std::size_t i = 0; i < words.size(); ++i)
      words[i] = subject_[i].load(std::memory_order_relaxed);
    std::atomic_thread_fence(std::memory_order_acquire);
    if (before % 2 == 0 && sequence_.load(std::memory_order_relaxed) == before)
      return {.sequence = before,
              .work = {label, std::bit_cast<work_subject>(words)},
              .first_seen = now,
              .last_seen = now,
              .cpu_time = label ? cpu_time_of(loop_thread_.load()) : duration{}};
  }
}

void stall_detector::check_slow_handler(const node_context& node, time_point now) {
  const auto current = sample_handler(now);
  if (current.sequence == sample_.sequence) {
    // A read from a cache waits for no disk, so only the time without CPU use is excused.
    const auto computed = current.cpu_time - std::exchange(sample_.cpu_time, current.cpu_time);
    if (current.work.handler != nullptr && *is_loop_reading_disk_.load())
      sample_.disk_wait += std::max(now - sample_.last_seen - computed, duration{});
    sample_.last_seen = now;
    return;
  }
  const auto previous = std::exchange(sample_, current);
  // The handler may have started before the first sample and ended after the last sample, so the
  // threshold is reduced by one check interval.
  if (previous.work.handler == nullptr || previous.length() < slow_handler_min - check_interval)
    return;
  auto slow = node.metrics->make_counter(
      "understudy_slow_handlers_total",
      "Handler invocations that blocked the event loop for 100 ms or more",
      {{"handler", previous.work.handler}});
  slow.add();
  const auto count = static_cast<std::uint64_t>(slow.value());
  if (count > 16 && !std::has_single_bit(count)) return;
  const log_field handler{"handler", previous.work.handler};
  const log_field took{"took_ms", to_ms(now - previous.first_seen).count()};
  const auto key = previous.work.subject.shown_key();
  if (key.empty())
    return node.ports.log->write(severity::warning, "slow_handler",
                                 {handler, took, {"count", count}});
  node.ports.log->write(severity::warning, "slow_handler",
                        {handler, {"key", key}, took, {"count", count}});
}

void stall_detector::check_endless_handler(const node_context& node) {
  if (overdue_checks_) return continue_abort();
  const auto timeout = node.timing.handler_timeout();
  if (sample_.work.handler == nullptr || sample_.charged() < timeout) return;
  // The peers learn of a crash now, so the node ends even if the handler should still return.
  overdue_checks_ = 0;
  node.ports.crash_recorder->record(sample_.work, message::Crash::Cause::HANG);
  abort_cause_ = fmt::format("the handler {} has not returned within {} ms (see stall_timeout_ms)",
                             sample_.work.handler, timeout.count());
  if (!on_stall_)
    node.ports.log->write(severity::event, node.name + " aborts, because " + abort_cause_);
}

void stall_detector::continue_abort() {
  const auto checks = ++*overdue_checks_;
  const bool ends_by_signal = !on_stall_ && !end_process_;
  if (ends_by_signal && checks == checks_until_exit) std::_Exit(128 + SIGABRT);
  if (checks != checks_until_signal) return;
  if (on_stall_)
    on_stall_(abort_cause_);
  else if (end_process_)
    end_process_();
  else
    ::pthread_kill(loop_thread_.load(), SIGABRT);
}

void stall_detector::report_stall(const node_context& node, milliseconds busy) {
  if (busy < stall_report_min) next_report_ = stall_report_min;
  if (busy < next_report_) return;
  next_report_ = 2 * busy;
  const bool single_handler = 2 * sample_.length() >= busy;
  const std::string label = !single_handler                   ? "many short handlers"
                            : sample_.work.handler != nullptr ? sample_.work.handler
                                                              : "an unlabeled handler";
  node.ports.log->write(severity::event, node.name + " has been busy with " + label + " for " +
                                             std::to_string(busy.count()) +
                                             " ms: the node's event loop is blocked");
}

}  // namespace understudy
