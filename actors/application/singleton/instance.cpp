#include "actors/application/singleton/instance.hpp"

#include "actors/application/plain/actor_host.hpp"
#include "actors/application/singleton/lease.hpp"

#include <caf/actor_system.hpp>

namespace understudy::singletons {

namespace {

/// Hosts the singleton's object like any plain actor, but only while the lease is valid.
class instance_host final : public detail::actor_host {
 public:
  instance_host(caf::actor_config& config, node_ptr context, const app_actor& definition,
                std::shared_ptr<understudy::actor> object, const singleton_context& start,
                duration heartbeat)
      : actor_host(config, std::move(context), *definition.receiver, std::move(object), start,
                   /*transport=*/nullptr),
        lease_(std::const_pointer_cast<singleton_lease>(start.lease)),
        heartbeat_(heartbeat) {}

 private:
  caf::behavior make_behavior() override {
    schedule_announcement();
    return actor_host::make_behavior();
  }

  /// Without the lease, drops every message except the manager's kill. An instance that has lost a
  /// timer in this way must not continue, even if a late renewal extends the lease.
  bool may_run() const override {
    if (lease_->is_valid(now())) return true;
    lease_->revoke();
    return false;
  }

  /// Announces the instance once per heartbeat. The nodes stop sending calls when that ceases.
  void schedule_announcement() {
    after(heartbeat_, [this] {
      // A stopping instance must attract no further calls.
      if (is_object_stopped()) return;
      announce(/*is_live=*/true);
      schedule_announcement();
    });
  }

  std::shared_ptr<singleton_lease> lease_;
  duration heartbeat_;
};

}  // namespace

caf::actor spawn_instance(caf::actor_system& system, const node_ptr& node,
                          const app_actor& definition, const singleton_context& start,
                          duration heartbeat) {
  auto object = detail::construct_actor(*node, *definition.receiver, definition.make_instance);
  return system.spawn<instance_host>(node, definition, std::move(object), start, heartbeat);
}

}  // namespace understudy::singletons
