#pragma once
/// RAII wrappers for the file descriptors that deliver signals and wakeups. Only the
/// threads that start and stop nodes use these classes; actors do not.
///
/// Functions that create a descriptor throw std::system_error on failure.

#include "runtime/core/transport/socket.hpp"

#include <chrono>
#include <csignal>
#include <initializer_list>
#include <optional>
#include <string>

namespace understudy {

struct received_signal {
  int number;
  /// True for SIGTERM, SIGINT, SIGQUIT, SIGPWR, and a SIGHUP from a closed terminal. Nodes ignore
  /// all other signals, so that a SIGHUP from log rotation does not stop the service.
  bool requests_shutdown;
  /// True for a further request to shut down, at least 500 ms after the first. Process managers and
  /// `timeout` send the same signal twice in quick succession, which is not deliberate.
  bool is_repeated = false;
};

/// Receives the signals that would otherwise terminate the process, through a signalfd. The
/// constructor blocks these signals in the calling thread and in all threads started afterwards.
/// SIGPIPE and SIGXFSZ are ignored, so the offending write returns an error instead.
class signal_queue {
 public:
  /// Creates a queue that also receives `extra_signals`. SIGHUP stays ignored if the process was
  /// started with SIGHUP ignored, as by nohup.
  explicit signal_queue(std::initializer_list<int> extra_signals = {});

  /// Returns the signals that every thread must keep blocked. Any other signal reaches the queue
  /// even from a thread that unblocks it.
  static sigset_t mask_of_other_threads();
  int fd() const { return fd_.get(); }
  /// Returns the next pending signal, or nullopt if no signal is pending.
  std::optional<received_signal> next();

 private:
  owned_socket fd_;
  bool had_terminal_;
  std::optional<std::chrono::steady_clock::time_point> first_shutdown_at_;
};

/// Formats a signal number, for example as "signal 1 (Hangup)".
std::string signal_text(int signal);
/// Returns the log message for a signal that a node ignores.
std::string ignored_signal_text(int signal);

/// An eventfd that any thread can make readable, until clear().
class wakeup {
 public:
  wakeup();
  int fd() const { return fd_.get(); }
  void notify() const;
  void clear() const;

 private:
  owned_socket fd_;
};

}  // namespace understudy
