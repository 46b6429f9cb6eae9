#pragma once
/// The failure detection and lease settings with which an active-passive group selects its active
/// node. Virtual IP addresses and cluster singletons (actors with one instance per cluster) share
/// these settings.

#include "runtime/core/config/timing.hpp"

#include <chrono>
#include <cstdint>

namespace understudy {

/// The failover settings of an active-passive group.
struct group_config {
  /// Selects how the active node is chosen. If true (`safety = "lease"`), the active node needs a
  /// lease from a majority of the granters. If false (`safety = "heartbeat"`), only heartbeats are
  /// used, so each side of a network partition can have an active node (split brain).
  bool uses_lease = true;
  /// The interval between heartbeats (the key `heartbeat_ms`).
  std::chrono::milliseconds heartbeat{100};
  /// The number of consecutive missed heartbeats after which the active node is considered failed.
  unsigned missed_heartbeats = 4;
  unsigned lease_heartbeats = 10;  ///< The default of `lease_duration`, in heartbeat intervals.
  /// The duration of a lease (the key `lease_ms`). At least three heartbeat intervals.
  std::chrono::milliseconds lease_duration{1000};
  /// The maximum clock drift that leases tolerate, in parts per million.
  std::int64_t drift_ppm = 10'000;
};

/// Returns the default settings of a group. The heartbeat interval is a quarter of
/// `timings.heartbeat_timeout`, and a lease lasts `lease_heartbeats` intervals. No default depends
/// on the number of nodes, because nodes that join later must arrive at the same settings.
group_config default_group(const timing& timings, unsigned lease_heartbeats);

}  // namespace understudy
