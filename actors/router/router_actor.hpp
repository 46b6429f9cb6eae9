#pragma once
/// An actor that hosts a router, the load balancer of a stateless service. Clients on any node send
/// requests to this actor as if it were a replica. Each node runs one router actor per service,
/// registered under router_key().
///
/// Receives OpenSession, SubmitBatch and WatchLeader, and names the local node as the leader. A
/// service_client therefore works through the router actor without changes. Sends SessionOpened,
/// ReplyBatch and LeaderChanged.
///
/// Each request id is routed at most once, and a duplicate request gets the same reply. After a
/// restart, the actor rejects requests in sessions that were opened before the restart. The limits
/// of reply_cache and router bound the memory.

#include "actors/router/router.hpp"

#include <caf/fwd.hpp>

namespace understudy {

/// Returns the registry key of the service's router actor.
actor_key router_key(std::string_view service);

caf::actor spawn_router(caf::actor_system& system, node_ptr node, router::options settings);

}  // namespace understudy
