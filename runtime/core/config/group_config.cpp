#include "runtime/core/config/group_config.hpp"

namespace understudy {

group_config default_group(const timing& timings, unsigned lease_heartbeats) {
  group_config config;
  config.heartbeat = timings.heartbeat_timeout / 4;
  config.lease_heartbeats = lease_heartbeats;
  config.lease_duration = config.heartbeat * lease_heartbeats;
  return config;
}

}  // namespace understudy
