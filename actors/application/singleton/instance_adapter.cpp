#include "actors/application/singleton/instance_adapter.hpp"

#include <utility>

namespace understudy::singletons {

instance_adapter::instance_adapter(manager* target_manager)
    : manager_(target_manager), actor_(target_manager->handle()) {}

/// Runs `f(manager&)` in the manager's context. The group calls the adapter from another actor.
template <class F>
void instance_adapter::post_to_manager(F f) {
  post(actor_, task{[target = manager_, f = std::move(f)] { f(*target); }});
}

void instance_adapter::set_activation(const active_passive::activation& activation) {
  post_to_manager([activation](manager& m) { m.set_activation(activation); });
}

void instance_adapter::watch(caf::actor watcher, event_callback f) {
  post_to_manager(
      [watcher = std::move(watcher), f = std::move(f)](manager& m) { m.watch(watcher, f); });
}

void instance_adapter::acquire(time_point until, caf::actor receiver, status_callback callback) {
  // Each activation gets a lease of its own, because an earlier one may be revoked for good.
  lease_ = std::make_shared<singleton_lease>(until);
  post_to_manager(
      [lease = lease_, waiter = manager::completion{std::move(receiver), std::move(callback)}](
          manager& m) { m.acquire(lease, waiter); });
}

void instance_adapter::hold_until(time_point until) {
  if (lease_) lease_->extend(until);
}

/// A null `receiver` means that the active role has terminated and cannot wait for a graceful stop,
/// so the instance is killed.
void instance_adapter::release(caf::actor receiver, status_callback callback) {
  const bool force = !receiver;
  post_to_manager([force, waiter = manager::completion{std::move(receiver), std::move(callback)}](
                      manager& m) { m.release(force, waiter); });
}

void instance_adapter::probe(duration, caf::actor receiver, probe_callback callback) {
  // A singleton has no address that another machine could use, so the result is empty.
  post(receiver, task{[callback = std::move(callback)] { callback({}); }});
}

}  // namespace understudy::singletons
