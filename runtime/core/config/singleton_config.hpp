#pragma once
/// The settings of a cluster singleton (an actor with one instance per cluster), from a
/// `[singleton.NAME]` table. Every key has a default, so the table is optional.

#include "runtime/core/config/group_config.hpp"

#include <chrono>
#include <cstdint>
#include <string>

namespace understudy {

/// The failover settings and limits of one singleton.
struct singleton_config : group_config {
  /// The name of the singleton.
  std::string name{};
  /// How long the running instance of the singleton may take to shut down gracefully before the
  /// instance is killed (the configuration key `drain_ms`).
  std::chrono::milliseconds drain_timeout{5000};
  /// The maximum number of requests to the singleton that may await a reply on one node. Further
  /// requests are rejected as overloaded.
  std::uint64_t requests_max = 10'000;
};

/// Returns the default settings of the singleton `name`. A lease lasts 10 heartbeat intervals.
/// See default_group().
singleton_config default_singleton(std::string name, const timing& timings);

}  // namespace understudy
