#pragma once
/// The configuration for a test's own actor system.

#include "runtime/caf/systems.hpp"

#include <caf/actor_system_config.hpp>

namespace understudy::test {

/// Registers the message types, without which CAF 1.x starts no actor system.
struct caf_config : caf::actor_system_config {
  caf_config() { register_caf_types(); }
};

}  // namespace understudy::test
