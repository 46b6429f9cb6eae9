#pragma once
/// File descriptors that close themselves, and those that make signals and timers things to
/// poll() for. For the command line's own loops; nodes do not use them.
///
/// Errors: std::system_error when the kernel has none to give.

#include <chrono>
#include <initializer_list>
#include <optional>
#include <string>
#include <utility>

namespace understudy {

class unique_fd {
 public:
  unique_fd() = default;
  explicit unique_fd(int number) : fd_(number) {}
  unique_fd(unique_fd&& other) noexcept : fd_(std::exchange(other.fd_, -1)) {}
  unique_fd& operator=(unique_fd&& other) noexcept {
    std::swap(fd_, other.fd_);
    return *this;
  }
  ~unique_fd() { reset(); }

  int get() const { return fd_; }
  explicit operator bool() const { return fd_ >= 0; }
  void reset();

 private:
  int fd_ = -1;
};

struct received_signal {
  int number;
  /// Whether it asks for an orderly end: SIGTERM and its like, or SIGHUP of a terminal that was
  /// closed. A node ignores the others: ending would take the service away from who rotates logs.
  bool requests_shutdown;
};

/// Every signal that would end the process, read here instead: blocked for this thread and those
/// that it starts. A write to what nobody reads any more is an error of that write, and no signal.
class signal_queue {
 public:
  /// `more`: others that are to come here. A SIGHUP that the process was started to ignore (nohup)
  /// stays ignored.
  explicit signal_queue(std::initializer_list<int> extra_signals = {});
  int fd() const { return fd_.get(); }
  /// The next that came; nothing: none is left.
  std::optional<received_signal> next();

 private:
  unique_fd fd_;
  bool had_terminal_;
};

/// "signal 1 (Hangup)"
std::string signal_text(int signal);
/// For the log of a node.
std::string ignored_signal_text(int signal);

/// How soon after a signal to end another one is a person's second: process managers and
/// `timeout` send the same one twice in a row.
constexpr std::chrono::milliseconds second_signal_delay{500};

class timer {
 public:
  timer();
  int fd() const { return fd_.get(); }
  void arm(std::chrono::milliseconds delay);
  void disarm();
  /// True once after it went off.
  bool expired();

 private:
  unique_fd fd_;
};

/// Wakes a poll() from any thread; stays readable.
class wakeup {
 public:
  wakeup();
  int fd() const { return fd_.get(); }
  void notify() const;

 private:
  unique_fd fd_;
};

/// Non-blocking; both ends are closed by exec.
std::pair<unique_fd, unique_fd> make_pipe();

}  // namespace understudy
