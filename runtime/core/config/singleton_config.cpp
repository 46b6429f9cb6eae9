#include "runtime/core/config/singleton_config.hpp"

#include <utility>

namespace understudy {

namespace {

/// The default lease duration in heartbeat intervals. The lease is longer than for a virtual
/// address, because moving an instance is more expensive.
constexpr unsigned singleton_lease_heartbeats = 10;

}  // namespace

singleton_config default_singleton(std::string name, const timing& timings) {
  singleton_config config{default_group(timings, singleton_lease_heartbeats)};
  config.name = std::move(name);
  config.drain_timeout = timings.stop_timeout();
  return config;
}

}  // namespace understudy
