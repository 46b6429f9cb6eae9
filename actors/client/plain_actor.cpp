// The members of understudy::actor that its actor_scope implements.

#include <understudy/plain_actor.hpp>

#include "actors/client/actor_scope.hpp"

namespace understudy {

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
  return scope_->run_job(std::move(work), observes_stop, std::move(on_done));
}

}  // namespace understudy
