#pragma once
/// Opens TCP connections to one endpoint on a background thread, because name resolution and
/// connecting would block the event loop.
///
/// The thread sleeps between attempts. Each attempt resolves the host name again, because a
/// container returns under the same name with a new IP address. The destructor interrupts a running
/// attempt.

#include "runtime/net/socket.hpp"

#include <condition_variable>
#include <functional>
#include <mutex>
#include <thread>

namespace understudy {

struct dial_outcome {
  owned_socket socket;   ///< A connected, non-blocking socket. Invalid if the attempt failed.
  bool refused = false;  ///< True if the host is reachable but no process listens on the port.
  std::string error;     ///< The address and the reason of a failed attempt.
};

/// Resolves `address`, and tries each IP address for up to one second. Blocks, but fails as soon as
/// the descriptor `cancel` is readable.
dial_outcome connect_to(const endpoint& address, int cancel);

class dialer {
 public:
  explicit dialer(endpoint address);
  ~dialer();
  dialer(const dialer&) = delete;
  dialer& operator=(const dialer&) = delete;

  /// Starts one connection attempt, with a timeout of one second per resolved address. Must not be
  /// called while another attempt is running. `on_done` runs on the dialer's thread, also if the
  /// destructor interrupts the attempt, which then fails.
  void dial(std::function<void(dial_outcome)> on_done);

 private:
  void run();

  endpoint address_;
  owned_socket stop_;  ///< An eventfd that becomes readable when the thread must exit.
  std::mutex mutex_;
  std::condition_variable changed_;
  /// The completion callback of a connection attempt that dial() has requested but the dialer's
  /// thread has not started yet.
  std::function<void(dial_outcome)> pending_callback_;
  bool stopping_ = false;
  std::jthread thread_;
};

}  // namespace understudy
