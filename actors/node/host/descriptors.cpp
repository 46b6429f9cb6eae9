#include "actors/node/host/descriptors.hpp"

#include "runtime/core/transport/quiet_thread.hpp"

#include <pthread.h>

#include <cerrno>
#include <csignal>
#include <cstdint>
#include <cstring>
#include <fcntl.h>
#include <sys/eventfd.h>
#include <sys/signalfd.h>
#include <system_error>
#include <unistd.h>

namespace understudy {

namespace {

owned_socket checked_fd(int number, const char* syscall) {
  if (number < 0) throw std::system_error{errno, std::generic_category(), syscall};
  return owned_socket{number};
}

/// The signals that terminate a process by default, except program faults and signals caused by a
/// write.
constexpr int terminating_signals[]{SIGHUP,  SIGINT,  SIGQUIT,  SIGTERM,   SIGUSR1,
                                    SIGUSR2, SIGALRM, SIGPROF,  SIGVTALRM, SIGIO,
                                    SIGPWR,  SIGXCPU, SIGSTKFLT};

/// A second request to shut down is deliberate only if it comes this long after the first.
constexpr std::chrono::milliseconds repeated_signal_delay_min{500};

bool has_terminal() {
  return static_cast<bool>(owned_socket{open("/dev/tty", O_RDONLY | O_CLOEXEC | O_NOCTTY)});
}

/// The handler for a signal that has reached a thread instead of the queue.
///
/// The thread of an effect does not block the signals, because its child processes would inherit
/// that. The handler blocks the signal on that thread and raises it again, until no thread is left
/// that could take it, and it goes to the queue.
void pass_to_queue(int number, siginfo_t*, void* context) {
  sigaddset(&static_cast<ucontext_t*>(context)->uc_sigmask, number);
  kill(getpid(), number);
}

/// Adds the signal to `set`, and routes it to the queue from the threads that do not block it.
void add_to_queue(sigset_t& set, int number) {
  sigaddset(&set, number);
  struct sigaction action {};
  action.sa_sigaction = pass_to_queue;
  action.sa_flags = SA_SIGINFO | SA_RESTART;
  sigaction(number, &action, nullptr);
}

/// Calls add_to_queue(), unless the process has other plans for it.
void add_unless_handled(sigset_t& set, int number) {
  struct sigaction current {};
  sigaction(number, nullptr, &current);
  const bool ignored = current.sa_handler == SIG_IGN;
  // A profiler, for example, has a handler of its own.
  const bool handled =
      !ignored && current.sa_handler != SIG_DFL && current.sa_sigaction != pass_to_queue;
  // An ignored SIGHUP comes from nohup, and stays ignored.
  if (handled || (ignored && number == SIGHUP)) return;
  add_to_queue(set, number);
}

}  // namespace

signal_queue::signal_queue(std::initializer_list<int> extra_signals)
    : had_terminal_(has_terminal()) {
  // The kernel sends SIGXFSZ when a file reaches the size limit (ulimit -f).
  for (int write_signal : {SIGPIPE, SIGXFSZ}) ignore_signal(write_signal);

  // A signalfd receives only the signals that are blocked.
  sigset_t set;
  sigemptyset(&set);
  for (int each : extra_signals) add_to_queue(set, each);
  for (int each : terminating_signals) add_unless_handled(set, each);
  for (int each = SIGRTMIN; each <= SIGRTMAX; ++each) add_unless_handled(set, each);
  pthread_sigmask(SIG_BLOCK, &set, nullptr);
  fd_ = checked_fd(signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK), "signalfd");
}

/// The other threads must block SIGHUP. Its meaning depends on its sender (see next()), and if
/// pass_to_queue() raised it again, the sender would be this process.
sigset_t signal_queue::mask_of_other_threads() {
  sigset_t set;
  sigemptyset(&set);
  sigaddset(&set, SIGHUP);
  return set;
}

std::optional<received_signal> signal_queue::next() {
  signalfd_siginfo info{};
  auto bytes_read = read(fd_.get(), &info, sizeof info);
  if (bytes_read != static_cast<ssize_t>(sizeof info)) return std::nullopt;
  const auto number = static_cast<int>(info.ssi_signo);
  // When a terminal closes, SIGHUP comes from the kernel or from the session leader (the shell).
  const bool by_terminal =
      info.ssi_code == SI_KERNEL || info.ssi_pid == static_cast<std::uint32_t>(getsid(0));
  const bool closed = number == SIGHUP && by_terminal && had_terminal_ && !has_terminal();
  const bool asks_to_stop =
      number == SIGTERM || number == SIGINT || number == SIGQUIT || number == SIGPWR;
  if (!closed && !asks_to_stop) return received_signal{number, false};

  const auto now = std::chrono::steady_clock::now();
  if (!first_shutdown_at_) first_shutdown_at_ = now;
  const bool is_repeated = now - *first_shutdown_at_ >= repeated_signal_delay_min;
  return received_signal{number, true, is_repeated};
}

std::string signal_text(int signal) {
  return "signal " + std::to_string(signal) + " (" + strsignal(signal) + ")";
}

std::string ignored_signal_text(int signal) {
  return signal_text(signal) + " is ignored: a node reads its configuration when it starts";
}

wakeup::wakeup() : fd_(checked_fd(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK), "eventfd")) {}

void wakeup::notify() const {
  (void)eventfd_write(fd_.get(), 1);
}

void wakeup::clear() const {
  eventfd_t count = 0;
  (void)eventfd_read(fd_.get(), &count);
}

}  // namespace understudy
