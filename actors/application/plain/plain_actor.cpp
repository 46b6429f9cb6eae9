// The functions of <understudy/plain_actor.hpp>. An actor_scope implements the members of `actor`.

#include <understudy/plain_actor.hpp>

#include "actors/application/plain/actor_scope.hpp"

namespace understudy {

std::string to_string(start_reason reason) {
  switch (reason) {
    case start_reason::first: return "first";
    case start_reason::failover: return "failover";
    case start_reason::takeover: return "takeover";
    case start_reason::restart: return "restart";
  }
  return "unknown";
}

void actor::log(std::string_view text) const {
  scope_->log(text);
}

void actor::watch_nodes(node_watcher::callback f) {
  scope_->watch_nodes(std::move(f));
}

child_actor actor::spawn_child(const child_actor::factory& spawn, caf::message_handler handlers) {
  return scope_->spawn_child(spawn, std::move(handlers));
}

bool actor::submit_job(kj::Function<void(std::stop_token)> work, bool observes_stop,
                       kj::Function<void()> on_done) {
  scope_->run_job(std::move(work), observes_stop,
                  [on_done = std::move(on_done)](const auto& rejection) mutable {
                    if (!rejection) on_done();
                  });
  return true;
}

}  // namespace understudy
