#include "runtime/live/posix/live_crash_recorder.hpp"

#include "runtime/live/posix/stall_detector.hpp"
#include "runtime/node/crashes/work_scope.hpp"

#include <csignal>
#include <cstdlib>
#include <cstring>
#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

namespace understudy {

namespace {

/// Leaves time for several announcements. Only the confirmations need a round trip, so a distant
/// peer learns of the crash all the same.
constexpr auto announcement_time_max = 5 * stall_detector::check_interval;

struct fatal_signal {
  int number;
  crash_cause cause;
  struct sigaction previous = {};  ///< The handler to which the signal is passed on.
};
std::array<struct fatal_signal, 5> fatal_signals{{{SIGABRT, crash_cause::ABORT},
                                                  {SIGSEGV, crash_cause::SEGMENTATION_FAULT},
                                                  {SIGBUS, crash_cause::BUS_ERROR},
                                                  {SIGFPE, crash_cause::ARITHMETIC_ERROR},
                                                  {SIGILL, crash_cause::ILLEGAL_INSTRUCTION}}};

/// The process whose crashes count. A child that a job has forked inherits the signal handlers.
/// Is 0 during the exit, when the threads of effects may fault on destroyed objects.
std::atomic<pid_t> recording_process{0};

/// Records the running handler of this thread, if any, as the cause of the crash. Uses only
/// async-signal-safe functions.
void blame_this_thread(crash_cause cause) {
  const auto* current = work_of_this_thread();
  if (current == nullptr || current->work.handler == nullptr) return;
  if (recording_process != ::getpid()) return;

  current->recorder.record(current->work, cause);
  current->recorder.await_peers();

  // Comes last, because the standard error stream may be blocked.
  for (const char* text : {"the process is crashing in the handler: ", current->work.handler, "\n"})
    if (::write(STDERR_FILENO, text, std::strlen(text)) < 0) break;
}

void on_fatal_signal(int number, siginfo_t* info, void*) {
  const auto& received = *std::ranges::find(fatal_signals, number, &fatal_signal::number);
  const bool is_hardware_fault = info->si_code > 0;
  // A signal from another process says nothing about the handler that it happens to interrupt.
  if (is_hardware_fault || info->si_pid == ::getpid()) blame_this_thread(received.cause);

  // Pass the signal on, so that core dumps and sanitizers still work.
  ::sigaction(number, &received.previous, nullptr);
  // A hardware fault repeats when this handler returns, and then reaches the previous handler.
  if (!is_hardware_fault) ::raise(number);
}

bool install_crash_handlers() {
  recording_process = ::getpid();
  struct sigaction action {};
  action.sa_sigaction = on_fatal_signal;
  action.sa_flags = SA_SIGINFO | SA_ONSTACK;
  for (auto& each : fatal_signals) ::sigaction(each.number, &action, &each.previous);

  // A handler that calls exit() ends the node just as a crash does.
  const auto on_exit = [] {
    blame_this_thread(crash_cause::EXIT);
    recording_process = 0;
  };
  return std::atexit(on_exit) == 0;
}

/// The stack on which a thread handles the SIGSEGV of a stack overflow.
class signal_stack {
 public:
  signal_stack() {
    constexpr std::size_t bytes = 64u << 10;
    // Keep a stack that the application or a sanitizer has installed.
    stack_t existing{};
    if (::sigaltstack(nullptr, &existing) != 0 || (existing.ss_flags & SS_DISABLE) == 0) return;
    memory_ = std::make_unique_for_overwrite<char[]>(bytes);
    const stack_t own{.ss_sp = memory_.get(), .ss_flags = 0, .ss_size = bytes};
    ::sigaltstack(&own, nullptr);
  }
  ~signal_stack() {
    const stack_t none{.ss_sp = nullptr, .ss_flags = SS_DISABLE, .ss_size = 0};
    if (memory_) ::sigaltstack(&none, nullptr);
  }

 private:
  std::unique_ptr<char[]> memory_;
};

}  // namespace

void live_crash_recorder::watch_this_thread() {
  if (!handles_signals_) return;
  // The handlers are installed once for the process, and the stack once for each thread.
  [[maybe_unused]] static const bool is_installed = install_crash_handlers();
  thread_local const signal_stack stack;
}

void live_crash_recorder::record(const running_work& work, crash_cause cause) {
  if (work.subject.kind == work_subject::category::none) return;

  // Only the first crash is recorded, even if several threads crash at once.
  auto expected = phase::running;
  if (!phase_.compare_exchange_strong(expected, phase::recording)) return;
  entry_.wall_ms =
      std::chrono::system_clock::now().time_since_epoch() / std::chrono::milliseconds{1};
  entry_.subject = work.subject;
  std::string_view{work.handler}.copy(entry_.handler.data(), entry_.handler.size());
  entry_.cause = cause;
  phase_ = phase::recorded;  // The announcement does not wait for the disk.

  // This may run in a signal handler, so write the plain struct, and allocate nothing.
  const int file = ::open(path_.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
  if (file >= 0) {
    [[maybe_unused]] const auto written = ::write(file, &entry_, sizeof entry_);
    ::close(file);
  }
  is_written_ = true;
}

void live_crash_recorder::await_peers() const {
  if (!has_crashed()) return;
  // If two threads crash together, the second must not end the process while the first writes.
  for (auto left_ms = announcement_time_max.count(); left_ms > 0; --left_ms) {
    if (phase_ == phase::confirmed && is_written_) return;
    // poll() is an async-signal-safe way to sleep.
    ::poll(nullptr, 0, /*timeout=*/1);
  }
}

std::optional<crash_record> live_crash_recorder::unconfirmed_crash(const clock& time) const {
  if (phase_ != phase::recorded) return std::nullopt;
  return entry_.to_record(time);
}

}  // namespace understudy
