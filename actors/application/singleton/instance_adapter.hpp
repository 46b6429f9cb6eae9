#pragma once
/// Lets an active-passive group start and stop a singleton's instance instead of acquiring and
/// releasing virtual IP addresses. The adapter implements vip_manager, the interface through which
/// the group normally controls these addresses.
///
/// The adapter forwards the group's calls as tasks to the manager, the actor that runs the instance
/// on this node. A lease extension is written directly to the shared singleton_lease, so the
/// instance sees the extension immediately.
///
/// The address-specific operations are stubs: announce() does nothing, probe() finds no conflict,
/// and the link is always up.

#include "actors/application/singleton/manager.hpp"
#include "actors/failover/active_passive/group.hpp"
#include "runtime/ports/vip_manager.hpp"

namespace understudy::singletons {

class instance_adapter final : public vip_manager {
 public:
  explicit instance_adapter(manager* target_manager);

  /// Sets the epoch and the previously active node that the next singleton instance receives at its
  /// start. Must be called before acquire().
  void set_activation(const active_passive::activation& activation);

  void watch(caf::actor watcher, event_callback f) override;
  void acquire(time_point until, caf::actor receiver, status_callback callback) override;
  void hold_until(time_point until) override;
  void release(caf::actor receiver, status_callback callback) override;
  void announce() override {}
  void probe(duration wait, caf::actor receiver, probe_callback callback) override;

  const std::vector<ip_prefix>& addresses() const override { return no_addresses_; }
  hardware_address mac_address() const override { return {}; }
  bool is_link_up() const override { return true; }

 private:
  template <class F>
  void post_to_manager(F f);

  /// The actor that starts and stops the singleton's instance on this node. The pointer is
  /// dereferenced only in tasks that this actor runs, hence only while the actor is alive.
  manager* manager_;
  caf::actor actor_;  ///< The actor handle of `manager_`.
  std::shared_ptr<singleton_lease> lease_;
  std::vector<ip_prefix> no_addresses_;
};

}  // namespace understudy::singletons
