#pragma once
/// Cluster singletons, as in Akka: an actor with one instance in the whole cluster. The instance
/// runs on one node, and the other nodes are standbys.
///
/// @code
///   struct tickets_state { std::int64_t last = 0; };
///
///   caf::behavior tickets(understudy::singleton_actor<tickets_state>* self) {
///     return self->serve_requests({understudy::on_request<Take, Ticket>(
///         [self](Take::Reader, Ticket::Builder ticket) {
///           ticket.setNumber(++self->state.last);
///         })});
///   }
///
///   understudy::app program{
///       .name = "desk",
///       .singletons = {understudy::make_singleton<tickets_state>("tickets", tickets)}};
/// @endcode
///
/// The nodes elect the node that runs the instance. They use the same election as an active-passive
/// group, but move no virtual IP address. Each node runs a proxy, an actor that forwards requests
/// to the instance. Any `caller` reaches the singleton with `call<Request,
/// Reply>(service_ref{name})`.
///
/// A crashed instance is restarted on the same node, with backoff. After too many crashes the
/// singleton fails over to another node, and the first node becomes a standby again after a
/// cooldown. The state of an instance is not replicated.

#include <understudy/service.hpp>

#include "actors/singleton/instance.hpp"  // IWYU pragma: export
#include "runtime/config/singleton_config.hpp"
#include "runtime/supervision/supervision_rules.hpp"

#include <caf/actor.hpp>
#include <caf/actor_system.hpp>

#include <chrono>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace understudy {

/// The definition of a cluster singleton. Usually created with make_singleton().
struct singleton {
  /// A function that spawns one instance. An exception counts as a crash of the instance.
  using factory = std::function<caf::actor(caf::actor_system&, const singleton_context&)>;

  /// The name, which must be unique among the program's services and singletons.
  std::string name;
  /// Spawns an instance whenever the singleton starts or restarts on a node.
  factory start;
  /// The restart limit and the backoff for an instance that crashes.
  restart_policy restarts = {};
  /// How long a node may not run the singleton after the instance on that node has crashed more
  /// often than `restarts` allows.
  duration cooldown = std::chrono::seconds{60};
  /// @internal The functions that register the request types of expose() with a service.
  std::vector<std::function<void(service&)>> request_registrars = {};

  /// Publishes the schema of a request that the instance handles, so that the request can be sent
  /// as JSON through HTTP or the `call` command. Requests from C++ clients work without this call.
  template <class Request, class Reply>
  singleton& expose() {
    request_registrars.emplace_back([](service& to) {
      to.on<Request, Reply>([](typename Request::Reader, typename Reply::Builder) {
        throw rejected{"only the singleton's instance can handle this request"};
      });
    });
    return *this;
  }
  /// @internal Returns a placeholder service with the singleton's name and the exposed request
  ///   types.
  service as_service() const;
};

/// Defines a singleton whose instances are of type `singleton_actor<State>`. Each instance starts
/// with a default-constructed `State`.
/// @param name the name of the singleton.
/// @param init returns the behavior of a new instance, usually from
///   singleton_instance::serve_requests().
template <class State>
singleton make_singleton(std::string name,
                         typename singleton_actor<State>::behavior_function init) {
  return {std::move(name), [init](caf::actor_system& system, const singleton_context& context) {
            return caf::actor_cast<caf::actor>(system.spawn<singleton_actor<State>>(context, init));
          }};
}

/// Spawns one node's part of a singleton: the proxy, and the actors that run the instance while
/// this node is active. understudy::main() calls this function for each singleton of the
/// application.
/// @returns the supervisor of these actors. On `user_shutdown`, the supervisor hands the singleton
///   over to another node before terminating.
caf::actor spawn_singleton(caf::actor_system& system, const node_ptr& node,
                           const singleton& definition, const singleton_config& config);

/// Returns the actor key of the proxy of the singleton `name`. The key is the same on every node.
actor_key singleton_key(std::string_view name);

}  // namespace understudy
