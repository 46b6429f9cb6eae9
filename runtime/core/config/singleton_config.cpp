#include "runtime/core/config/singleton_config.hpp"

#include "runtime/core/config/toml_reader.hpp"

#include <utility>

namespace understudy {

namespace {

using std::chrono::milliseconds;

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

singleton_config read_singleton(std::string name, const toml_reader& from, const timing& timings) {
  from.allow_only({"safety", "heartbeat_ms", "missed_heartbeats", "lease_ms", "drift_ppm",
                   "drain_ms", "requests_max"});
  auto config = default_singleton(std::move(name), timings);
  read_group(from, config);
  config.drain_timeout =
      milliseconds{from.integer_or("drain_ms", 1, hour_ms, config.drain_timeout.count())};
  config.requests_max = static_cast<std::uint64_t>(from.integer_or(
      "requests_max", 1, 1'000'000, static_cast<std::int64_t>(config.requests_max)));
  return config;
}

}  // namespace understudy
