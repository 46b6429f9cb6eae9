#pragma once
/// An actor that hosts a router, the load balancer of a stateless service. Clients on any node send
/// requests to this actor as if it were a replica. Each node runs one router actor per service,
/// registered under router_key().
///
/// A service_client always sends requests to a leader, but a stateless service has no leader. The
/// router actor therefore reports its own node as the leader, so that an unmodified service_client
/// sends its requests to the router actor.
///
/// Receives: OpenSession, SubmitBatch, WatchLeader.
/// Sends: SessionOpened, ReplyBatch, LeaderChanged.
///
/// Each request id is routed at most once, and a duplicate request gets the same reply. After a
/// restart, the actor rejects requests in sessions that were opened before the restart. The limits
/// of reply_cache and router bound the memory.

#include "actors/failover/active_active/router/router.hpp"

#include <caf/fwd.hpp>

namespace understudy {

/// Returns the registry key of the service's router actor.
actor_key router_key(std::string_view service);

caf::actor spawn_router(caf::actor_system& system, node_ptr node, router::options settings);

}  // namespace understudy
