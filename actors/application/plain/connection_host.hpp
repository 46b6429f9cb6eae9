#pragma once
/// The actors behind on_each_connection(): a *listener*, which owns the socket_server of one key in
/// `[[node]]`, and an actor_host for each connection. The listener reports the failures of these
/// hosts as a supervisor would, but restarts none. They end with the listener.
///
/// Backpressure needs no queue. Input stays in the socket while the actor cannot take it, and the
/// watch hub keeps the newest value of a watch while the socket cannot take it. port_calls.hpp
/// bounds the calls of all connections together.

#include <understudy/connection.hpp>

#include "runtime/node/context.hpp"
#include "runtime/node/sockets/accepted_socket.hpp"

namespace understudy::detail {

/// Opens `address`, and spawns the listener for `definition`. Throws if the address is unavailable.
caf::actor spawn_connection_listener(caf::actor_system& system, const node_ptr& node,
                                     const app_actor& definition, const endpoint& address);

/// Spawns the host that runs `object`, a `connection`, on `socket`. `transport` replaces
/// the cluster as the receiver of the object's calls and watches.
caf::actor spawn_connection(caf::actor_system& system, const node_ptr& node,
                            const receiver_info& receiver, std::shared_ptr<actor> object,
                            std::shared_ptr<accepted_socket> socket, call_transport& transport);

}  // namespace understudy::detail
