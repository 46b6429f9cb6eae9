// The event loop publishes its running handler in set_current_handler(). It must not wait for the
// watchdog, so the two share the data through a seqlock: the reader repeats if a write has
// overlapped. The exception is a slow handler whose request the watchdog is just hashing.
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
#include <cstddef>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <string>
#include <thread>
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

/// Returns the number of 64-bit words from the start of `subject` to the end of its key.
std::size_t used_words(const work_subject& subject) {
  const auto key_bytes = std::min<std::size_t>(subject.key_size, subject.key_start.size());
  const auto bytes = offsetof(work_subject, key_start) + key_bytes;
  return (bytes + sizeof(std::uint64_t) - 1) / sizeof(std::uint64_t);
}

milliseconds to_ms(duration d) {
  return std::chrono::duration_cast<milliseconds>(d);
}

}  // namespace

void stall_detector::set_current_handler(const running_work* work) {
  // The previous handler's request may soon be freed. As in Dekker's algorithm, the watchdog either
  // finds no request, or is seen to be reading it.
  if (content_.load(std::memory_order_relaxed) != nullptr) {
    content_ = nullptr;
    while (is_reading_content_) std::this_thread::yield();
  }

  // This is the writer of a seqlock. The odd number tells sample_handler() to try again.
  const auto sequence = sequence_.load(std::memory_order_relaxed);
  sequence_.store(sequence + 1, std::memory_order_relaxed);
  std::atomic_thread_fence(std::memory_order_release);

  const bool enters_subroutine = work != nullptr && work->is_subroutine;
  if (enters_subroutine || is_in_subroutine_.load(std::memory_order_relaxed))
    is_in_subroutine_.store(enters_subroutine, std::memory_order_relaxed);
  else
    invocation_.store(sequence + 2, std::memory_order_relaxed);

  current_handler_.store(work != nullptr ? work->handler : nullptr, std::memory_order_relaxed);
  if (work != nullptr) {
    // Copy the subject word by word, because the watchdog may read it at the same time.
    const auto* bytes = reinterpret_cast<const char*>(&work->subject);
    for (std::size_t i = 0, count = used_words(work->subject); i < count; ++i) {
      std::uint64_t word = 0;
      std::memcpy(&word, bytes + i * sizeof word, sizeof word);
      subject_[i].store(word, std::memory_order_relaxed);
    }
    content_.store(work->content, std::memory_order_release);

    // Each thread has a flag of its own.
    const auto* disk_flag = &disk_wait_scope::flag_of_this_thread();
    if (disk_flag != is_loop_reading_disk_.load(std::memory_order_relaxed)) {
      loop_thread_.store(::pthread_self(), std::memory_order_relaxed);
      loop_thread_id_.store(::gettid(), std::memory_order_relaxed);
      is_loop_reading_disk_.store(disk_flag, std::memory_order_release);
    }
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

stall_detector::handler_sample stall_detector::sample_handler(time_point now) const {
  // This is the reader of the seqlock. It repeats until no write has overlapped its reads.
  for (;;) {
    const auto before = sequence_.load(std::memory_order_acquire);
    const auto* label = current_handler_.load(std::memory_order_relaxed);
    const auto invocation = invocation_.load(std::memory_order_relaxed);
    const bool is_subroutine = is_in_subroutine_.load(std::memory_order_relaxed);
    std::array<std::uint64_t, std::tuple_size_v<decltype(subject_)>> words{};
    for (std::size_t i = 0; i < words.size(); ++i)
      words[i] = subject_[i].load(std::memory_order_relaxed);
    std::atomic_thread_fence(std::memory_order_acquire);
    // The words behind the key remain from earlier handlers.
    std::fill(words.begin() + used_words(std::bit_cast<work_subject>(words)), words.end(), 0);
    const bool is_consistent =
        before % 2 == 0 && sequence_.load(std::memory_order_relaxed) == before;
    if (is_consistent)
      return {.sequence = before,
              .invocation = invocation,
              .work = {label, std::bit_cast<work_subject>(words), is_subroutine},
              .first_seen = now,
              .last_seen = now,
              .cpu_time = label ? cpu_time_of(loop_thread_.load()) : duration{}};
  }
}

/// Returns the hash of the running_work::content of `invocation`, or 0 if none is published now.
std::uint64_t stall_detector::hash_content_of(std::uint64_t invocation) {
  is_reading_content_ = true;
  const auto* content = content_.load();
  const auto hash = content != nullptr && invocation_ == invocation ? content->hash() : 0;
  is_reading_content_ = false;
  return hash;
}

void stall_detector::check_slow_handler(const node_context& node, time_point now) {
  const auto current = sample_handler(now);

  // If the same invocation is still running, extend its sample.
  if (current.invocation == sample_.invocation) {
    // A subroutine takes the blame only if one run of it has lasted from check to check.
    if (!current.work.is_subroutine || current.sequence == sample_.sequence)
      sample_.work = current.work;
    if (sample_.content_hash == 0) sample_.content_hash = hash_content_of(current.invocation);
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
