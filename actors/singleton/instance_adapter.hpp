#pragma once
/// Lets the active-passive group hold the life of an instance instead of addresses. Passes the
/// group's orders on to the host. A renewed lease reaches the instance at once, through its tenure.
///
/// There is nothing to announce and no stranger to find, and its link is always up.

#include "actors/active_passive/group.hpp"
#include "actors/singleton/manager.hpp"
#include "runtime/ports/vip_manager.hpp"

namespace understudy::singletons {

class instance_adapter final : public vip_manager {
 public:
  explicit instance_adapter(manager* target_manager);

  /// Before assume(): what the next instance is told.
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

  manager* manager_;  ///< used only in its own context, so only while it lives
  caf::actor actor_;  ///< the same
  std::shared_ptr<singleton_lease> lease_;
  std::vector<ip_prefix> no_addresses_;
};

}  // namespace understudy::singletons
