#pragma once
/// The swarm's ordinary CAF actor. A porter runs on each node, and relays each Chore to a worker or
/// to the chief, so that the chore's outcome crosses the bridge of <understudy/caf.hpp> twice.

#include <understudy/caf.hpp>

#include "tests/swarm/plain_actors.hpp"

namespace understudy::swarm {

using porter = caf_actor<Total(Chore)>;

inline caf::behavior relay_chores(caf::event_based_actor* self, const caf_context& context,
                                  actor_ledger* ledger) {
  return {[self, context, ledger](const caf_message<Chore>& chore) {
    const auto route = ledger->routes[chore->getId()];
    const auto to = route.host.empty() ? context.handle_of(ref<chief>{})
                                       : context.handle_of(ref<worker>{route.host});
    auto promise = self->make_response_promise();
    if (route.manner == relay_manner::delegate) return void(promise.delegate(to, chore));
    auto finish = [self, promise, manner = route.manner](const auto& response) mutable {
      if (manner == relay_manner::throw_later) throw std::runtime_error{planned_exception};
      if (manner == relay_manner::quit_later)
        self->quit(caf::make_error(caf::sec::runtime_error, planned_exception));
      promise.deliver(response);
    };
    auto pending = self->request(to, route.timeout, chore);
    auto on_reply = [f = finish](const caf_message<Total>& total) mutable { f(total); };
    auto on_error = [f = finish](caf::error& error) mutable { f(error); };
    if (route.manner == relay_manner::await) return pending.await(on_reply, on_error);
    pending.then(on_reply, on_error);
  }};
}

}  // namespace understudy::swarm
