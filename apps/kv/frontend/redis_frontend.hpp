#pragma once
/// The Redis frontend of the kv service. The frontend supports RESP2 and RESP3.

#include "actors/node/frontend.hpp"
#include "apps/kv/frontend/redis_options.hpp"

namespace kv {

/// Returns a frontend that listens at the node's "redis" address and uses the service "kv".
understudy::frontend redis_frontend(redis_options options = {});

}  // namespace kv
