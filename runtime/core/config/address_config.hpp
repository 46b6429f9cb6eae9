#pragma once
/// The configuration of virtual IP addresses, which move with the active node of an active-passive
/// group.

#include "runtime/core/config/group_config.hpp"
#include "runtime/core/config/ip_prefix.hpp"

#include <chrono>
#include <vector>

namespace understudy {

/// The virtual IP addresses of a group, together with the group's failover settings.
struct address_config : group_config {
  std::vector<ip_prefix> addresses;  ///< The virtual addresses. Never empty.
  /// The lifetime of an address in the kernel, in seconds. The kernel removes an address that is
  /// not renewed within this time, for example after a crash of the process. 0 means no expiry.
  unsigned kernel_lifetime_s = 2;
  /// The interval at which the active node repeats the announcement of the virtual IP addresses to
  /// the local network (the configuration key `announce_every_s`).
  std::chrono::seconds announce_interval{60};
  /// Without a lease, how long a starting node listens for an active node before it may take the
  /// addresses (the configuration key `startup_listen_ms`).
  std::chrono::milliseconds startup_listen{10'000};
};

}  // namespace understudy
