#pragma once
/// Building blocks for a frontend: an actor that serves a network protocol on each node.
///
/// A `frontend` tells the framework how to start the actor. The actor is usually a CAF broker that
/// derives from `counted_broker` and accepts connections on the sockets of `listen_on_all()`. The
/// broker submits requests in batches through a `partitioned_client`. `is_loading()` and
/// a `node_watcher` report the state of the local replicas and of the other nodes. The client
/// counts each request in the node's metrics. A frontend reports the requests that it refuses by
/// itself to the node's `telemetry`.
///
/// A frontend is responsible for its own security. If the node's `access` uses TLS, the frontend
/// passes new connections through a `tls_acceptor`. If `access.users` has users, the frontend
/// checks each request against that `user_directory`.
///
/// A frontend holds at most `process_descriptor_budget().frontend_connections` connections, and
/// counts its buffers with a `memory_claim` each. `user_shares` divides the connections
/// among the users.
///
/// The Redis frontend in apps/kv/frontend is a complete example. Link with `understudy::app`.

#include <understudy/actor.hpp>

#include "actors/client/partitioned_client.hpp"            // IWYU pragma: export
#include "actors/client/service_client.hpp"                // IWYU pragma: export
#include "actors/node/frontend.hpp"                        // IWYU pragma: export
#include "actors/replication/replica/replica_loading.hpp"  // IWYU pragma: export
#include "runtime/core/net/socket.hpp"                     // IWYU pragma: export
#include "runtime/core/net/tls_channel.hpp"                // IWYU pragma: export
#include "runtime/core/users/user_table.hpp"               // IWYU pragma: export
#include "runtime/live/net/descriptor_budget.hpp"          // IWYU pragma: export
#include "runtime/live/net/tls/tls_acceptor.hpp"           // IWYU pragma: export
#include "runtime/node/cluster/node_status.hpp"            // IWYU pragma: export
#include "runtime/node/limits/connection_limits.hpp"       // IWYU pragma: export
#include "runtime/node/limits/memory_account.hpp"          // IWYU pragma: export
#include "runtime/node/limits/memory_limit.hpp"            // IWYU pragma: export
#include "runtime/node/node_watcher.hpp"                   // IWYU pragma: export
#include "runtime/node/settings/user_directory.hpp"        // IWYU pragma: export
#include "runtime/node/telemetry/audit.hpp"                // IWYU pragma: export
#include "runtime/node/telemetry/log_limiter.hpp"          // IWYU pragma: export
#include "runtime/node/telemetry/telemetry.hpp"            // IWYU pragma: export
#include "runtime/ports/memory_probe.hpp"                  // IWYU pragma: export
