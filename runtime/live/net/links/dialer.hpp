#pragma once
/// Opens TCP connections on background threads, because name resolution and connecting would block
/// the event loop.
///
/// A thread exists only while its attempt runs. A node whose links are up therefore has no such
/// thread, and an unreachable host never delays the attempt for another host. Each attempt resolves
/// the host name again, because a container returns under the same name with a new IP address.
///
/// A node that listens on one specific IP address also dials from that address, because firewalls
/// admit the addresses in the configuration file, and not the one that a route prefers.

#include "runtime/core/net/socket.hpp"

#include <atomic>
#include <functional>
#include <list>
#include <optional>
#include <thread>
#include <vector>

namespace understudy {

struct dial_outcome {
  owned_socket socket;   ///< A connected, non-blocking socket. Invalid if the attempt failed.
  bool refused = false;  ///< True if the host is reachable but no process listens on the port.
  std::string error;     ///< The address and the reason of a failed attempt.
};

struct dial_options {
  std::vector<resolved_address> local = {};  ///< The addresses on which this node listens.
  /// The IP address that has worked last, which is dialed if the host's name does not resolve.
  std::optional<resolved_address> last_known = {};
};

/// Resolves `address`, and tries each IP address for up to one second. Blocks, but fails within a
/// second once the descriptor `cancel` is readable.
dial_outcome connect_to(const endpoint& address, int cancel, const dial_options& options = {});

/// Returns the addresses to which `listeners` are bound.
std::vector<resolved_address> local_addresses_of(const std::vector<owned_socket>& listeners);
/// Binds an unconnected TCP socket to the one address in `local` that can reach `to`. Leaves the
/// choice to the route if there are several, or none. Returns 0 or an errno value.
int bind_source(int descriptor, const std::vector<resolved_address>& local,
                const resolved_address& to);

/// Runs blocking network jobs. The caller bounds the number of jobs. Not thread-safe.
class dialer {
 public:
  explicit dialer(std::vector<resolved_address> local = {});
  /// Cancels the running jobs, and waits for their threads.
  ~dialer();
  dialer(const dialer&) = delete;
  dialer& operator=(const dialer&) = delete;

  /// Runs `job` on a thread of its own. The job must return soon after its descriptor `cancel` has
  /// become readable. Returns false if the system cannot start a thread.
  [[nodiscard]] bool run(std::function<void(int cancel)> job);
  /// Returns the addresses on which this node listens.
  const std::vector<resolved_address>& local() const { return local_; }

 private:
  struct worker {
    std::atomic<bool> is_finished = false;
    std::jthread thread;
  };

  std::vector<resolved_address> local_;
  owned_socket stop_;  ///< An eventfd that becomes readable when the jobs must end.
  std::list<worker> workers_;
};

}  // namespace understudy
