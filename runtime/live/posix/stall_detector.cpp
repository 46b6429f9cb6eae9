// The event loop publishes a pointer to the work of its running handler. A seqlock keeps that
// consistent with the number of the invocation: the watchdog reads again if a write has overlapped.
// The work may be freed after end_handler(), which therefore waits if the watchdog is just reading.
//
// The watchdog thread calls check() periodically, which looks for four things:
// 1. A *pause*: the watchdog itself has not run for a long time, so the whole process was stopped.
// 2. A *slow* handler, which has returned after running for long.
// 3. An *endless* handler, which has exceeded its timeout or the memory. The node is then ended.
// 4. A *stall*: the loop has not finished an iteration, because of one handler or many.

#include "runtime/live/posix/stall_detector.hpp"

#include <fmt/format.h>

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

/// The run time from which a handler is counted and logged after its return.
constexpr milliseconds slow_handler_min = 100ms;
/// The length from which a stall or a pause is logged as an event.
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

/// Each slow invocation of a handler is logged up to this count, and then only at powers of two.
constexpr std::uint64_t slow_handler_logs_max = 16;

/// Returns the CPU time that `thread` has used, or 0 if the kernel does not tell.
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

void stall_detector::note_loop_thread() {
  loop_thread_.store(::pthread_self(), std::memory_order_relaxed);
  loop_thread_id_.store(::gettid(), std::memory_order_relaxed);
  is_loop_reading_disk_.store(&disk_wait_scope::flag_of_this_thread(), std::memory_order_release);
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
  check_memory(node);
  check_endless_handler(node);

  // The loop runs at least once for each heartbeat, so a gap of two heartbeats is a stall.
  const time_point last_iteration{duration{last_iteration_.load(std::memory_order_relaxed)}};
  const auto elapsed = last_iteration == time_point{} ? 0ms : to_ms(now - last_iteration);
  const auto busy = elapsed > 2 * node.timing.heartbeat ? elapsed : 0ms;

  // A pause of the process has its own report, so the stall counts only from the pause's end.
  const auto stall = busy == 0ms ? busy : to_ms(now - std::max(last_iteration, resumed_at_));
  report_stall(node, stall);
  return busy;
}

void stall_detector::check_process_pause(const node_context& node, time_point now) {
  const auto before = std::exchange(checked_at_, now);
  const auto gap = now - before;
  if (before == time_point{} || gap < process_pause_min) return;

  // Move the sample forward, so that the running handler is not charged for the pause.
  resumed_at_ = now;
  sample_.first_seen += gap;
  sample_.last_seen += gap;
  if (gap >= stall_report_min)
    node.ports.log->write(severity::event,
                          node.name + " did not run for " + std::to_string(to_ms(gap).count()) +
                              " ms: the process or the machine was paused or severely overloaded");
}

stall_detector::handler_sample stall_detector::sample_handler(time_point now) {
  // This is the reader of the seqlock. It repeats until no write has overlapped its reads. The
  // event loop waits for at most one attempt.
  handler_sample sample{.first_seen = now, .last_seen = now};
  for (bool is_consistent = false; !is_consistent;) {
    is_reading_work_ = true;
    sample.sequence = sequence_.load(std::memory_order_acquire);
    const auto* work = work_.load();
    sample.invocation = invocation_.load(std::memory_order_acquire);
    is_consistent =
        sample.sequence % 2 == 0 && sequence_.load(std::memory_order_relaxed) == sample.sequence;
    if (is_consistent && work != nullptr) {
      sample.work = {work->handler, work->subject, work->is_subroutine};
      // Few handlers are seen a second time, and only those are worth a hash.
      if (work->content != nullptr && sample.invocation == sample_.invocation)
        sample.content_hash = work->content->hash();
    }
    is_reading_work_ = false;
  }

  if (sample.work.handler != nullptr) sample.cpu_time = cpu_time_of(loop_thread_.load());
  return sample;
}

void stall_detector::check_slow_handler(const node_context& node, time_point now) {
  const auto current = sample_handler(now);

  // If the same invocation is still running, extend its sample.
  if (current.invocation == sample_.invocation) {
    // A subroutine takes the blame only if one run of it has lasted from check to check.
    if (!current.work.is_subroutine || current.sequence == sample_.sequence)
      sample_.work = current.work;
    if (sample_.content_hash == 0) sample_.content_hash = current.content_hash;
    if (!sample_.work.subject.has_key() && !sample_.work.is_subroutine)
      sample_.work.subject.key = sample_.content_hash;
    sample_.sequence = current.sequence;

    // A read from a cache waits for no disk, so only the time without CPU use is excused.
    const auto computed = current.cpu_time - sample_.cpu_time;
    sample_.cpu_time = current.cpu_time;
    if (current.work.handler != nullptr && *is_loop_reading_disk_.load())
      sample_.disk_wait += std::max(now - sample_.last_seen - computed, duration{});
    sample_.last_seen = now;
    return;
  }

  // The previous invocation has returned. It may have started before its first sample and ended
  // after its last sample, so the threshold is reduced by one check interval.
  const auto previous = std::exchange(sample_, current);
  if (previous.work.handler == nullptr) return;
  if (previous.length() < slow_handler_min - check_interval) return;
  auto slow = node.metrics->make_counter(
      "understudy_slow_handlers_total",
      "Handler invocations that blocked the event loop for 100 ms or more",
      {{"handler", previous.work.handler}});
  slow.add();

  // A handler that is always slow must not flood the log.
  const auto count = static_cast<std::uint64_t>(slow.value());
  if (count > slow_handler_logs_max && !std::has_single_bit(count)) return;
  const log_field handler{"handler", previous.work.handler};
  const log_field took{"took_ms", to_ms(now - previous.first_seen).count()};
  const auto key = previous.work.subject.shown_key();
  if (key.empty())
    node.ports.log->write(severity::warning, "slow_handler", {handler, took, {"count", count}});
  else
    node.ports.log->write(severity::warning, "slow_handler",
                          {handler, {"key", key}, took, {"count", count}});
}

void stall_detector::check_memory(const node_context& node) {
  // After a crash, it is the printer of the stack that takes memory.
  if (!memory_.read || node.ports.crash_recorder->has_crashed() || overdue_checks_) return;
  memory_trend_.previous = std::exchange(memory_trend_.latest, memory_.read());
  if (sample_.work.handler == nullptr) return;

  // What the process has gained before a handler was first seen may be due to other work.
  const auto touched = memory_.read_touched(loop_thread_id_.load());
  if (sample_.length() == duration{}) {
    memory_trend_.first = memory_trend_.latest;
    touched_before_handler_ = touched;
  }
  memory_trend_.touched = touched - std::min(touched, touched_before_handler_);
  if (!is_runaway(memory_trend_, memory_.ceiling)) return;

  begin_abort(node, message::Crash::Cause::MEMORY,
              fmt::format("keeps allocating, and the process has {} of at most {} MiB",
                          memory_trend_.latest >> 20, memory_.ceiling >> 20));
  // The signal cannot wait for further checks, because only it stops the handler.
  overdue_checks_ = checks_until_signal - 1;
}

milliseconds stall_detector::time_until_next_check() const {
  // A thread touches one or two gigabytes per second, and so could fill a small node between two
  // ordinary checks.
  const bool is_suspicious = memory_.read && sample_.work.handler != nullptr && !overdue_checks_ &&
                             is_growing_fast(memory_trend_, memory_.ceiling);
  return is_suspicious ? check_interval / 10 : check_interval;
}

void stall_detector::check_endless_handler(const node_context& node) {
  if (overdue_checks_) {
    continue_abort();
    return;
  }
  const auto timeout = node.timing.handler_timeout();
  if (sample_.work.handler == nullptr || sample_.charged() < timeout) return;
  begin_abort(node, message::Crash::Cause::HANG,
              fmt::format("has not returned within {} ms (see stall_timeout_ms)", timeout.count()));
}

/// Records the running handler as a crash. `what` says what the handler has done.
void stall_detector::begin_abort(const node_context& node, message::Crash::Cause cause,
                                 const std::string& what) {
  // The peers learn of a crash now, so the node ends even if the handler should still return.
  overdue_checks_ = 0;
  node.ports.crash_recorder->record(sample_.work, cause);
  abort_cause_ = fmt::format("the handler {} {}", sample_.work.handler, what);
  if (!on_stall_)
    node.ports.log->write(severity::event, node.name + " aborts, because " + abort_cause_);
}

/// Ends the node a few checks after a handler was recorded as a crash.
void stall_detector::continue_abort() {
  const auto checks = ++*overdue_checks_;

  // If the process has survived the signal, exit with the status that the signal would give.
  const bool ends_by_signal = !on_stall_ && !end_process_;
  if (ends_by_signal && checks == checks_until_exit) std::_Exit(128 + SIGABRT);

  if (checks != checks_until_signal) return;
  if (on_stall_)
    on_stall_(abort_cause_);
  else if (end_process_)
    end_process_();
  else if (const auto helper = awaited_thread.load(); helper != pthread_t{})
    ::pthread_kill(helper, SIGABRT);
  else
    ::pthread_kill(loop_thread_.load(), SIGABRT);
}

void stall_detector::report_stall(const node_context& node, milliseconds busy) {
  // Report a stall when it reaches the minimum, and again each time that its length has doubled.
  if (busy < stall_report_min) next_report_ = stall_report_min;
  if (busy < next_report_) return;
  next_report_ = 2 * busy;

  // Blame the current handler only if it accounts for at least half of the stall.
  std::string label = "many short handlers";
  if (2 * sample_.length() >= busy)
    label = sample_.work.handler != nullptr ? sample_.work.handler : "an unlabeled handler";
  node.ports.log->write(severity::event, node.name + " has been busy with " + label + " for " +
                                             std::to_string(busy.count()) +
                                             " ms: the node's event loop is blocked");
}

}  // namespace understudy
