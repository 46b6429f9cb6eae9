#pragma once
/// Keeps the IP addresses of a fixed set of endpoints, for senders that must not wait for a name
/// server. A thread resolves the host names again every second, because a machine or a container
/// may return with a new IP address. After a failed lookup, the previous addresses stay in use.

#include "runtime/live/net/io_loop.hpp"

#include <map>
#include <mutex>
#include <vector>

namespace understudy {

class address_cache {
 public:
  /// Resolves `address` and adds the result. Blocks. The error names the address.
  status add(const endpoint& address);
  /// Returns the IP addresses of an endpoint that add() has accepted, at least one. Thread-safe.
  std::vector<resolved_address> find(const endpoint& address) const;

 private:
  kj::Promise<void> keep_fresh(io_loop& io, const endpoint& address);

  mutable std::mutex mutex_;
  /// The IP addresses by host and port. Guarded by `mutex_`.
  std::map<std::pair<std::string, std::uint16_t>, std::vector<resolved_address>> addresses_;
  std::optional<io_thread> thread_;  ///< Runs only if an endpoint has a host name.
};

}  // namespace understudy
