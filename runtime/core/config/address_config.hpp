#pragma once
/// The configuration of virtual IP addresses, which move with the active node of an active-passive
/// group.

#include "runtime/core/config/group_config.hpp"
#include "runtime/core/config/ip_prefix.hpp"

#include <array>
#include <chrono>
#include <vector>

namespace understudy {

struct node_config;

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

/// The keys of `[service.NAME]` that configure virtual addresses.
constexpr std::array<const char*, 10> address_keys{
    "addresses", "interface", "safety",           "heartbeat_ms",      "missed_heartbeats",
    "lease_ms",  "drift_ppm", "announce_every_s", "kernel_lifetime_s", "startup_listen_ms"};

/// Reads the key `addresses` of the table `from`.
/// @throws config_error if the list is missing or empty, or has an invalid or duplicate address.
std::vector<ip_prefix> read_addresses(const toml_reader& from);

/// Reads the key `startup_listen_ms` of the table `from`, or returns its default. Returns 0 if
/// `applies` is false, because a lease alone keeps a starting node from becoming a second holder.
/// @throws config_error if the value is invalid, or is given although `applies` is false.
std::chrono::milliseconds read_startup_listen(const toml_reader& from, bool applies);

/// Checks that no node listens on one of the virtual `addresses`. A virtual address exists on only
/// one machine at a time, so it cannot be a node's permanent address.
/// @throws config_error at the location of the key `addresses` if a node uses a virtual address.
void check_not_node_address(const toml_reader& from, const std::vector<ip_prefix>& addresses,
                            const std::vector<node_config>& nodes);

/// Reads the virtual IP addresses and their failover settings (all `address_keys` except
/// `interface`) from the TOML table `from`. The defaults depend on `timings`; see
/// default_group().
/// @throws config_error if a value is invalid.
address_config read_address_group(const toml_reader& from, const timing& timings);

}  // namespace understudy
