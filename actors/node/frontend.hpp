#pragma once
/// Defines a frontend: an actor that serves the clients of one network protocol, such as Redis or
/// DNS. A bundled program lists its frontends in `app::frontends`.

#include <understudy/config.hpp>
#include <understudy/error.hpp>

#include "runtime/node/context.hpp"

#include <caf/actor.hpp>
#include <caf/fwd.hpp>

#include <functional>
#include <string>

#include "messages/status.capnp.h"

namespace understudy {

/// Serves the clients of one network protocol, such as Redis or DNS. A frontend is one actor on
/// each node that has an address for the frontend. The actor usually translates the protocol into
/// requests and submits the requests through a `partitioned_client`.
struct frontend {
  /// The key in a `[[node]]` table whose value is the listen address, such as "redis".
  std::string config_key;
  /// The name of the service whose configuration is passed to the `start` function. Empty if the
  /// frontend belongs to no service.
  std::string service;
  /// Opens the listen address and spawns the frontend's actor. The supervisor calls `start` again
  /// after the actor has failed. An error, such as a TCP port in use, is one line of text for an
  /// operator.
  std::function<result<caf::actor>(caf::actor_system&, const node_ptr&, const endpoint&,
                                   const service_config&)>
      start;
  /// True if the protocol is designed for untrusted clients. The listen address may then be a
  /// non-loopback address without `insecure = true` in the configuration.
  bool is_public = false;
  /// Adds the frontend's fields to the status of a node. Runs outside the event loop.
  std::function<void(const node_context&, message::NodeStatus::Builder)> add_status = {};
};

}  // namespace understudy
