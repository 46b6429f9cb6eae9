#include "runtime/live/posix/live_crash_recorder.hpp"

#include "runtime/core/transport/quiet_thread.hpp"
#include "runtime/live/posix/stack_trace.hpp"
#include "runtime/node/crashes/work_scope.hpp"

#include <csignal>
#include <cstdlib>
#include <ctime>
#include <fcntl.h>
#include <poll.h>
#include <unistd.h>
#include <utility>

namespace understudy {

namespace {

/// The time from a crash to the end of the process, even if the disk or the log is blocked.
constexpr int crash_seconds_max = print_seconds_max + 2;

struct fatal_signal {
  int number;
  crash_cause cause;
  struct sigaction previous = {};  ///< The handler to which the signal is passed on.
};
std::array<struct fatal_signal, 6> fatal_signals{{{SIGABRT, crash_cause::ABORT},
                                                  {SIGSEGV, crash_cause::SEGMENTATION_FAULT},
                                                  {SIGBUS, crash_cause::BUS_ERROR},
                                                  {SIGFPE, crash_cause::ARITHMETIC_ERROR},
                                                  {SIGILL, crash_cause::ILLEGAL_INSTRUCTION},
                                                  // On ARM, __builtin_trap() raises this one.
                                                  {SIGTRAP, crash_cause::ILLEGAL_INSTRUCTION}}};

/// The process whose crashes count. A child that a job has forked inherits the signal handlers.
/// Is 0 during the exit, when the threads of effects may fault on destroyed objects.
std::atomic<pid_t> recording_process{0};

/// The recorder for the threads of CAF's scheduler, which all nodes of the process share.
std::atomic<crash_recorder*> recorder_of_caf_workers{nullptr};
constinit thread_local bool is_caf_worker = false;

std::atomic<std::uint64_t> memory_limit_of_process{UINT64_MAX};

/// Lets the fatal signals reach the calling thread, whatever mask it has inherited. The kernel
/// skips the handler of a fault that is blocked.
void unblock_fatal_signals() {
  for (const auto& each : fatal_signals) unblock_signal(each.number);
}

/// A timer that ends a crashed process. It sends a fatal signal, because
/// all others belong to the node's signal queue, or to the program. SIGKILL would cut a core dump
/// short, and would not reach process 1 of a container.
class crash_deadline {
 public:
  /// Call before any crash, because timer_create() is not async-signal-safe.
  void create(int signal) {
    sigevent event{};
    event.sigev_notify = SIGEV_SIGNAL;
    event.sigev_signo = signal;
    event.sigev_value.sival_ptr = this;
    if (::timer_create(CLOCK_MONOTONIC, &event, &timer_) == 0) phase_ = phase::created;
  }
  /// Starts the timer, unless an earlier crash has done that.
  void start(int seconds) {
    auto expected = phase::created;
    if (!phase_.compare_exchange_strong(expected, phase::started)) return;
    unblock_fatal_signals();  // The caller may be handling a SIGABRT, and be the only thread.
    const itimerspec once{.it_interval = {}, .it_value = {seconds, 0}};
    ::timer_settime(timer_, 0, &once, nullptr);
  }
  bool has_sent(const siginfo_t& signal) const {
    return signal.si_code == SI_TIMER && signal.si_value.sival_ptr == this;
  }

 private:
  enum class phase { missing, created, started };

  std::atomic<phase> phase_{phase::missing};
  timer_t timer_ = {};
};

/// Two deadlines with different signals. pass_on() may give the signal of the crash back to a
/// handler of the program, which would then also receive the deadline that uses this signal.
auto& deadlines = *new std::array<crash_deadline, 2>;

void start_deadlines() {
  // At the same moment, both would reach one thread, and the program's handler could run first.
  deadlines[0].start(crash_seconds_max - 1);
  deadlines[1].start(crash_seconds_max);
}

/// Records the running handler of this thread as the cause of the crash, and returns its label.
/// Returns null if the thread runs no code of the application. Async-signal-safe.
const char* blame_this_thread(crash_cause cause) {
  const running_work* work = nullptr;
  crash_recorder* recorder = nullptr;
  if (const auto* current = work_of_this_thread()) {
    work = &current->work;
    recorder = &current->recorder;
  } else if (is_caf_worker) {
    work = &work_of_caf_actors;
    recorder = recorder_of_caf_workers;
  }
  if (recorder == nullptr || work->handler == nullptr) return nullptr;

  start_deadlines();
  recorder->record(*work, cause);
  recorder->await_peers();
  return work->handler;
}

/// Logs the node's last words and the stack. `handler` may be null.
void log_crash(const char* handler, crash_cause signal, const ucontext_t& interrupted) {
  static std::atomic<pid_t> logging_thread{0};
  if (pid_t first = 0; !logging_thread.compare_exchange_strong(first, ::gettid())) {
    // Another thread must not end the process in the middle of the first one's log.
    if (first != ::gettid()) ::poll(nullptr, 0, /*timeout=*/crash_seconds_max * 1000);
    return;
  }
  print_crash({handler, describe_crash_cause(signal), interrupted, memory_limit_of_process});
}

/// Passes a signal on to its previous handler, so that core dumps and sanitizers still work.
void pass_on(const struct fatal_signal& received, bool is_hardware_fault) {
  // A hardware fault repeats when the signal handler returns. A breakpoint is the exception,
  // because x86 continues behind it.
  const bool repeats = is_hardware_fault && received.number != SIGTRAP;
  const auto previous = received.previous.sa_handler;
  if (previous != SIG_DFL && previous != SIG_IGN) {
    ::sigaction(received.number, &received.previous, nullptr);
  } else if (::getpid() == 1 && !repeats) {
    // Process 1 of a container ignores the signals that it raises, unless they have a handler.
    std::_Exit(128 + received.number);
  } else {
    // The process must end even if its parent has ignored the signal.
    std::signal(received.number, SIG_DFL);
  }
  if (!repeats) ::raise(received.number);
}

void on_fatal_signal(int number, siginfo_t* info, void* context) {
  for (const auto& each : deadlines)
    if (each.has_sent(*info)) std::_Exit(128 + SIGABRT);

  const auto& received = *std::ranges::find(fatal_signals, number, &fatal_signal::number);
  const bool is_hardware_fault = info->si_code > 0;
  if (recording_process == ::getpid()) {
    start_deadlines();
    // A signal from another process says nothing about the handler that it happens to interrupt.
    const bool is_own_fault = is_hardware_fault || info->si_pid == ::getpid();
    log_crash(is_own_fault ? blame_this_thread(received.cause) : nullptr, received.cause,
              *static_cast<const ucontext_t*>(context));
  }
  pass_on(received, is_hardware_fault);
}

/// Makes the thread's exit() a crash before it runs the destructors of static objects, which may
/// wait for ever, for example to join a library's threads.
struct exit_detector {
  ~exit_detector() {
    // A thread that ends normally has left its work, except for a CAF actor that was killed.
    const bool may_be_in_exit = !is_caf_worker && recording_process == ::getpid();
    if (may_be_in_exit && blame_this_thread(crash_cause::EXIT) != nullptr) std::abort();
  }
};

/// Turns exit() in a handler into a crash. Its status might tell a supervisor such as systemd not
/// to start the node again.
void on_process_exit() {
  if (recording_process == ::getpid() && blame_this_thread(crash_cause::EXIT) != nullptr)
    std::abort();
  recording_process = 0;
}

bool install_crash_handlers() {
  recording_process = ::getpid();
  deadlines[0].create(SIGABRT);
  deadlines[1].create(SIGILL);
  unblock_fatal_signals();
  struct sigaction action {};
  action.sa_sigaction = on_fatal_signal;
  action.sa_flags = SA_SIGINFO | SA_ONSTACK;
  for (auto& each : fatal_signals) ::sigaction(each.number, &action, &each.previous);
  return std::atexit(on_process_exit) == 0 && std::at_quick_exit(on_process_exit) == 0;
}

/// The stack on which a thread handles the SIGSEGV of a stack overflow.
class signal_stack {
 public:
  signal_stack() {
    // The printer of the stack needs most of this. Pages that are never used take no memory.
    constexpr std::size_t bytes = 256u << 10;
    // Keep a stack that the application or a sanitizer has installed, if it is large enough.
    if (::sigaltstack(nullptr, &previous_) != 0) return;
    if ((previous_.ss_flags & SS_DISABLE) == 0 && previous_.ss_size >= bytes) return;
    memory_ = std::make_unique_for_overwrite<char[]>(bytes);
    const stack_t own{.ss_sp = memory_.get(), .ss_flags = 0, .ss_size = bytes};
    ::sigaltstack(&own, nullptr);
  }
  ~signal_stack() {
    if (memory_) ::sigaltstack(&previous_, nullptr);
  }

 private:
  stack_t previous_{};
  std::unique_ptr<char[]> memory_;
};

void prepare_thread_for_crash() {
  struct thread_guards {
    thread_guards() { unblock_fatal_signals(); }
    signal_stack stack;
    exit_detector exit;
  };
  thread_local const thread_guards guards;
}

}  // namespace

live_crash_recorder::live_crash_recorder(node_id node, std::uint64_t incarnation, std::string path,
                                         bool handles_signals)
    : entry_{.node = node, .incarnation = incarnation},
      path_(std::move(path)),
      handles_signals_(handles_signals) {
  if (!handles_signals_) return;
  log_crashes();
  recorder_of_caf_workers = this;
}

live_crash_recorder::~live_crash_recorder() {
  crash_recorder* expected = this;
  recorder_of_caf_workers.compare_exchange_strong(expected, nullptr);
}

void live_crash_recorder::log_crashes() {
  [[maybe_unused]] static const bool is_installed = install_crash_handlers();
}

void live_crash_recorder::set_memory_limit(std::uint64_t bytes) {
  memory_limit_of_process = bytes;
}

void live_crash_recorder::watch_caf_worker() {
  is_caf_worker = true;
  prepare_thread_for_crash();
}

std::uint64_t live_crash_recorder::build() const {
  return hash_of_build();
}

void live_crash_recorder::watch_this_thread() {
  if (handles_signals_) prepare_thread_for_crash();
}

void live_crash_recorder::record(const running_work& work, crash_cause cause) {
  // Only the first crash is recorded, even if several threads crash at once.
  auto expected = phase::running;
  if (!phase_.compare_exchange_strong(expected, phase::recording)) return;
  entry_.wall_ms =
      std::chrono::system_clock::now().time_since_epoch() / std::chrono::milliseconds{1};
  entry_.set_work(work.handler, work.with_key().subject);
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
