#pragma once
/// A cluster singleton: an actor of which one instance lives in the cluster, on one node; the other
/// nodes stand by. The user's header.
///
///   struct tickets_state { std::int64_t last = 0; };
///   caf::behavior tickets(understudy::singleton_actor<tickets_state>* self) {
///     return self->serve_requests({understudy::answers<Take, Ticket>(
///         [self](Take::Reader, Ticket::Builder ticket) { ticket.setNumber(++self->state.last);
///         })});
///   }
///   understudy::app program{.name = "desk", .singletons =
///   {understudy::make_singleton<tickets_state>("tickets", tickets)}};
///
/// Who is live is decided by an active-passive group without addresses (actors/active_passive).
/// Requests go to the proxy on one's own node: service_client with seat = singleton_key(name). A
/// crash restarts the instance on its node, with backoff. After too many crashes another node gets
/// it; this one stands by again after a while.

#include <understudy/service.hpp>

#include "actors/singleton/instance.hpp"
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

struct singleton {
  /// Starts an instance. May throw: that is a crash.
  using factory = std::function<caf::actor(caf::actor_system&, const singleton_context&)>;

  std::string name;  ///< of a service or a singleton: unique in its program
  factory start;
  restart_policy restarts = {};
  /// How long a node stands aside after more crashes than `restarts` allows.
  duration cooldown = std::chrono::seconds{60};
  std::vector<std::function<void(service&)>> request_registrars = {};

  /// A request that its instances answer: then it can be called with JSON too (the call command,
  /// HTTP). Frames need no such word.
  template <class Request, class Reply>
  singleton& expose() {
    request_registrars.emplace_back([](service& to) {
      to.on<Request, Reply>([](typename Request::Reader, typename Reply::Builder) {
        throw rejected{"a singleton's instance answers this"};
      });
    });
    return *this;
  }
  /// Its name and the schemas of what it offers.
  service as_service() const;
};

/// A singleton whose instances are made of a state and a function that returns its behavior.
template <class State>
singleton make_singleton(std::string name,
                         typename singleton_actor<State>::behavior_function init) {
  return {std::move(name), [init](caf::actor_system& system, const singleton_context& context) {
            return caf::actor_cast<caf::actor>(system.spawn<singleton_actor<State>>(context, init));
          }};
}

/// A node's part of it: the proxy, and what makes the instance live here when it is this node's
/// turn. On user_shutdown it hands over first.
caf::actor spawn_singleton(caf::actor_system& system, const node_ptr& node,
                           const singleton& definition, const singleton_config& config);

/// The proxy's address, the same on every node.
actor_key singleton_key(std::string_view name);

}  // namespace understudy
