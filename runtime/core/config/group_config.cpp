#include "runtime/core/config/group_config.hpp"

#include "runtime/core/config/toml_reader.hpp"

namespace understudy {

namespace {

using std::chrono::milliseconds;

/// Returns the duration at `key`, which must be from `minimum` ms to one hour, or else `fallback`.
milliseconds read_ms(const toml_reader& from, const char* key, milliseconds fallback,
                     std::int64_t minimum) {
  return milliseconds{from.integer_or(key, minimum, hour_ms, fallback.count())};
}

}  // namespace

group_config default_group(const timing& timings, unsigned lease_heartbeats) {
  group_config config;
  config.heartbeat = timings.heartbeat_timeout / 4;
  config.lease_heartbeats = lease_heartbeats;
  config.lease_duration = config.heartbeat * lease_heartbeats;
  return config;
}

void read_group(const toml_reader& from, group_config& out) {
  const auto* default_safety = out.uses_lease ? "lease" : "heartbeat";
  out.uses_lease = from.choice_or("safety", {"heartbeat", "lease"}, default_safety) == "lease";
  out.heartbeat = read_ms(from, "heartbeat_ms", out.heartbeat, 5);
  out.missed_heartbeats =
      static_cast<unsigned>(from.integer_or("missed_heartbeats", 2, 100, out.missed_heartbeats));

  // The default lease follows the heartbeat interval, which the table may just have changed.
  out.lease_duration = read_ms(from, "lease_ms", out.heartbeat * out.lease_heartbeats, 15);
  if (out.lease_duration < 3 * out.heartbeat)
    from.fail("lease_ms",
              "must be at least three times heartbeat_ms, so that two renewals may fail");

  out.drift_ppm = from.integer_or("drift_ppm", 0, 500'000, out.drift_ppm);
}

}  // namespace understudy
