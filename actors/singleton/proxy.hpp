#pragma once
/// The per-node proxy of a singleton. The proxy buffers requests until an instance is live,
/// forwards the requests to the instance's node, and reports exactly one outcome per request.
///
/// Receives OpenSession, SubmitBatch and WatchLeader from local clients (a service_client whose
/// target is proxy_key()), and SingletonLocation and SingletonReply from managers, the actors
/// that run the instance on their node. Sends SessionOpened, ReplyBatch and LeaderChanged to
/// clients, and SingletonRequest to managers.
///
/// A request that was never sent to an instance can be rejected. A request that was sent gets the
/// manager's result or the outcome unknown (see pending_requests.hpp). The proxy deduplicates the
/// retries of its clients. Beyond `requests_max` pending requests, the proxy rejects requests as
/// overloaded. On `user_shutdown`, the proxy completes all pending requests and then terminates.

#include <understudy/actor.hpp>

#include "runtime/config/singleton_config.hpp"

#include <caf/actor.hpp>
#include <caf/fwd.hpp>

namespace understudy::singletons {

/// Spawns the proxy of the singleton `settings.name`. The proxy registers itself under
/// proxy_key().
caf::actor spawn_proxy(caf::actor_system& system, const node_ptr& node, singleton_config settings);

}  // namespace understudy::singletons
