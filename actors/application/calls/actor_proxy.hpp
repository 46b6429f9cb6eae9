#pragma once
/// The actor that carries all calls to plain actors, of both placements, at most once. Each node
/// runs one actor proxy, which outlives the failures of the application's actors.
///
///   caller: start_actor_call() --ActorRequest--> proxy --inbox--> instance
///   caller <--inbox-- proxy <--ActorReply-- end_actor_request()
///
/// If the instance runs on the caller's node, the request needs no frame. The two functions enter
/// the proxy without a message, as all actors of a node share one thread. A call within a node thus
/// passes two inboxes (inbox.hpp), the instance's and the caller's, and no mailbox.
///
/// The caller's side is outgoing_calls, and the receiver's side is execution_table.
/// The placement only decides which instance actor_locator selects. For a call to any instance of
/// an actor on each node, instance_pool selects it, and may repeat an idempotent call.
/// The two sides of monitors are monitor_table and ending_notices.
///
/// The proxy is also the gateway of each plain actor, and so receives execute_batch from the HTTP
/// threads. It announces the node's instances with ActorLocation, and answers ActorQuery. On a
/// graceful shutdown, it rejects the unsent calls, and waits for the others like a gateway. It
/// also exchanges ActorFlush and ActorFlushed with the nodes that have chosen its instances. Their
/// last requests are thus returned, and go to another instance instead of ending as unknown.

#include "actors/application/calls/actor_call.hpp"
#include "actors/application/calls/ending_notices.hpp"
#include "actors/client/gateway.hpp"
#include "runtime/core/config/singleton_config.hpp"
#include "runtime/node/node_actor.hpp"

#include <optional>
#include <set>
#include <string>
#include <vector>

namespace understudy {

/// A plain actor of the program.
struct proxied_actor {
  std::string name;
  std::optional<singleton_config> singleton = {};  ///< nullopt for an actor on each node.
  std::set<std::uint64_t> idempotent_types = {};   ///< See actor::idempotent.
};

/// Tells the proxy that the node's instance of `actor` takes requests, or has stopped taking them.
struct instance_changed {
  std::string actor;
  understudy::epoch epoch;
  bool is_live = false;
  bool is_starting = false;                 ///< See instance_state::starting.
  std::shared_ptr<actor_inbox> inbox = {};  ///< Takes the requests. Only if `is_live`.
};

class outgoing_calls;
/// Returns the calls of the node's proxy, or null if that is not running. Use them only on the
/// event loop, and keep only a weak pointer, which expires when the proxy ends.
std::shared_ptr<outgoing_calls> find_outgoing_calls(const node_context& node);

actor_key actor_proxy_key();
/// Returns the key under which a node's instance of the plain actor `name` is registered.
actor_key plain_actor_key(const std::string& name);

/// Makes `proxy` send `request` to the plain actor `actor`. Call on the event loop. The request's
/// callback runs exactly once, on the event loop but in any actor, and so must only post a message.
void start_actor_call(const caf::actor& proxy, const std::string& actor, execute_request&& request);

/// Makes `proxy` set a monitor on the instance of `actor` on the node `at`. `attach` has the
/// `order` and the `port` of the call that finds the instance, and the `inbox` in which the
/// monitor's functions run. Call on the event loop.
detail::monitor_token start_actor_monitor(const caf::actor& proxy, const std::string& actor,
                                          std::string_view at, actor_call&& attach,
                                          detail::monitor_request monitor);
/// Tells `proxy` that a monitor on the node `from` has attached to the local `instance`.
/// Returns the id of the attachment.
std::uint64_t add_monitoring_node(const caf::actor& proxy, std::uint64_t instance, node_id from);
/// Makes `proxy`, or its successor, tell those nodes of the end of `instance`.
void report_instance_end(const caf::actor& proxy, std::uint64_t instance, const instance_end& how);

/// Spawns the proxy for `actors`. If the node has a heartbeat monitor, it must be running. A proxy
/// that replaces another one must get the same `notices`.
caf::actor spawn_actor_proxy(
    caf::actor_system& system, const node_ptr& node, std::vector<proxied_actor> actors,
    std::shared_ptr<ending_notices> notices = std::make_shared<ending_notices>());

}  // namespace understudy
