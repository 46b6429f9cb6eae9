#include "runtime/node/actor_registry.hpp"

#include "runtime/caf/post.hpp"
#include "runtime/caf/task.hpp"

#include <utility>

namespace understudy {

// Releasing the last reference to an actor may terminate the actor, which may then call into this
// registry. The functions below therefore release replaced handles only after unlocking the mutex.

void actor_registry::add(actor_key key, caf::actor actor) {
  entry previous;
  std::lock_guard lock{mutex_};
  previous = std::exchange(actors_[key], {std::move(actor), {}});
}

void actor_registry::remove(actor_key key, const caf::actor& actor) {
  entry previous;
  std::lock_guard lock{mutex_};
  auto it = actors_.find(key);
  if (it == actors_.end() || it->second.registered != actor) return;
  previous = std::move(it->second);
  actors_.erase(it);
}

caf::actor actor_registry::find(actor_key key) const {
  std::lock_guard lock{mutex_};
  auto it = actors_.find(key);
  return it == actors_.end() ? caf::actor{} : it->second.registered;
}

void actor_registry::redirect(actor_key key, caf::actor actor) {
  caf::actor previous;
  std::lock_guard lock{mutex_};
  auto it = actors_.find(key);
  if (it != actors_.end()) previous = std::exchange(it->second.redirected_to, std::move(actor));
}

void actor_registry::cancel_redirect(actor_key key, const caf::actor& actor) {
  caf::actor previous;
  std::lock_guard lock{mutex_};
  auto it = actors_.find(key);
  if (it != actors_.end() && it->second.redirected_to == actor)
    previous = std::exchange(it->second.redirected_to, {});
}

caf::actor actor_registry::receiver(actor_key key) const {
  std::lock_guard lock{mutex_};
  auto it = actors_.find(key);
  if (it == actors_.end()) return {};
  return it->second.redirected_to ? it->second.redirected_to : it->second.registered;
}

bool actor_registry::deliver(const frame& f) const {
  const auto actor = receiver(f.head().to);
  if (!actor) return false;
  post(actor, f);
  return true;
}

}  // namespace understudy
