#pragma once
/// Opens TCP connections on background threads, because name resolution and connecting would block
/// the event loop.
///
/// A thread exists only while its attempt runs. A node whose links are up therefore has no such
/// thread, and an unreachable host never delays the attempt for another host. Each attempt resolves
/// the host name again, because a container returns under the same name with a new IP address.

#include "runtime/posix/socket.hpp"

#include <atomic>
#include <functional>
#include <list>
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

/// Runs blocking network jobs. The caller bounds the number of jobs. Not thread-safe.
class dialer {
 public:
  dialer();
  /// Cancels the running jobs, and waits for their threads.
  ~dialer();
  dialer(const dialer&) = delete;
  dialer& operator=(const dialer&) = delete;

  /// Runs `job` on a thread of its own. The job must return soon after its descriptor `cancel` has
  /// become readable. Returns false if the system cannot start a thread.
  [[nodiscard]] bool run(std::function<void(int cancel)> job);

 private:
  struct worker {
    std::atomic<bool> is_finished = false;
    std::jthread thread;
  };

  owned_socket stop_;  ///< An eventfd that becomes readable when the jobs must end.
  std::list<worker> workers_;
};

}  // namespace understudy
