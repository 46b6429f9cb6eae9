#pragma once
/// An authoritative DNS server that answers only with the addresses of healthy backends.
///
/// Every node runs the health checks and exchanges the results with the other nodes. A backend is
/// down if more than half of the nodes with a recent result report the backend as down. The server
/// speaks UDP and TCP (RFC 1035, RFC 7766).
///
/// apps/balance runs the server, and docs/reference/balance.md describes its behaviour.

#include <understudy/config.hpp>
#include <understudy/error.hpp>

#include "actors/failover/active_active/dns/zone.hpp"
#include "runtime/health_checks/health_check.hpp"
#include "runtime/node/node_actor.hpp"
#include "runtime/ports/prober.hpp"

#include <caf/actor.hpp>
#include <caf/fwd.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>

#include "messages/status.capnp.h"

namespace understudy::dns {

class backend_table;

/// The zone, the health checks and the limits of a `zone_server`.
struct zone_server_options {
  /// The DNS names for which the server answers queries, and their backends.
  dns::zone zone;
  /// One health check for each backend of the zone, in the same order. A command finds its backend
  /// in the variables UNDERSTUDY_BACKEND, UNDERSTUDY_BACKEND_ADDRESS, UNDERSTUDY_BACKEND_IP and
  /// UNDERSTUDY_BACKEND_PORT.
  std::vector<check_target> checks;
  /// The maximum rate of UDP responses to one source network. 0 disables the limit.
  std::uint32_t responses_per_second = 10'000;
  /// The maximum number of TCP connections. A further connection replaces the connection that has
  /// been idle for the longest time.
  std::size_t tcp_connections_max = 256;
  /// Returns the name server that a node of the cluster runs, or nullopt if the node runs none. If
  /// this function is set, `zone.name_servers` follows the nodes as they join and leave, so that
  /// all nodes give the same answers. The argument has the node's name, addresses and frontends.
  std::function<std::optional<name_server>(const node_config&)> name_server_of = {};
};

/// Serves a zone on each node of this process. Call `start()` from `frontend::start` and
/// `add_status()` from `frontend::add_status`. Thread-safe.
class zone_server {
 public:
  /// Opens `address` for UDP and TCP, and spawns the actor that runs the health checks of `node`.
  /// The sockets close when the actor exits. Queries get SERVFAIL until the first results arrive.
  /// @returns the actor, or an error if the address cannot be opened, or if the numbers of
  /// checks and backends differ.
  result<caf::actor> start(caf::actor_system& system, const node_ptr& node, const endpoint& address,
                           const zone_server_options& options);

  /// Sets `status.backends` to the health of each backend, as `node` currently sees it. The
  /// verdict then reports dead backends, and is *unavailable* if a name has no live backend.
  void add_status(const node_context& node, message::NodeStatus::Builder status);

 private:
  std::shared_ptr<backend_table> table_of(node_id node);

  std::mutex mutex_;
  std::map<node_id, std::shared_ptr<backend_table>> tables_;
};

}  // namespace understudy::dns
