#pragma once
/// The way to a singleton on each node: keeps requests until an instance is live, sends them to
/// it wherever it is, and ends each exactly once.
///
/// Receives OpenSession and SubmitBatch from clients of this node (service_client with the seat
/// singleton_key), SingletonAt and SingletonReply from hosts. Sends SessionOpened and ReplyBatch,
/// and SingletonRequest. A request that was sent to no instance may be rejected. One that was sent
/// ends as the instance's host says, or as unknown (request_book). A request that comes twice from
/// its client is taken once. Bounded: beyond `requests_max` without outcome it rejects as
/// overloaded. On user_shutdown every request ends, then the proxy.

#include <understudy/actor.hpp>

#include "runtime/config/singleton_config.hpp"

#include <caf/actor.hpp>
#include <caf/fwd.hpp>

namespace understudy::singletons {

caf::actor spawn_proxy(caf::actor_system& system, const node_ptr& node, singleton_config settings);

}  // namespace understudy::singletons
