#pragma once
/// Opens TCP connections on an io_loop. Each attempt resolves the host name again, because a
/// container returns under the same name with a new IP address.
///
/// A node that listens on one specific IP address also dials from that address, because firewalls
/// admit the addresses in the configuration file, and not the one that a route prefers.

#include "runtime/live/net/io_loop.hpp"

namespace understudy {

struct connected_socket {
  owned_socket socket;  ///< Non-blocking. Invalid if the attempt failed.
  int error = 0;        ///< The errno value of a failed attempt.
};

/// Connects to one IP address, from one of `local` (see bind_source()). Has no time limit.
kj::Promise<connected_socket> connect_socket(io_loop& io, const resolved_address& to,
                                             const std::vector<resolved_address>& local = {});

struct dial_outcome {
  owned_socket socket;   ///< A connected, non-blocking socket. Invalid if the attempt failed.
  bool refused = false;  ///< True if the host is reachable but no process listens on the port.
  std::string error;     ///< The address and the reason of a failed attempt.
};

struct dial_options {
  std::vector<resolved_address> local = {};  ///< The addresses on which this node listens.
  /// The IP address that has worked last, which is dialed if the host's name does not resolve.
  std::optional<resolved_address> last_known = {};
  std::optional<std::chrono::milliseconds> timeout = {};  ///< Includes the lookup of the name.
};

/// Resolves `address`, and tries each IP address for up to one second.
kj::Promise<dial_outcome> connect_to(io_loop& io, const endpoint& address,
                                     const dial_options& options = {});

/// Returns the addresses to which `listeners` are bound.
std::vector<resolved_address> local_addresses_of(const std::vector<owned_socket>& listeners);
/// Binds an unconnected TCP socket to the one address in `local` that can reach `to`. Leaves the
/// choice to the route if there are several, or none. Returns 0 or an errno value.
int bind_source(int descriptor, const std::vector<resolved_address>& local,
                const resolved_address& to);

}  // namespace understudy
