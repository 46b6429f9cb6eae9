#pragma once
/// Implements `vip_manager`, which acquires and releases virtual IP addresses (VIPs), on a real
/// network interface. A vip_worker thread adds and removes the addresses through netlink, and sends
/// raw packets that announce the addresses or probe for duplicates. Thread-safe.

#include "runtime/live/addresses/vip_worker.hpp"
#include "runtime/ports/vip_manager.hpp"

namespace understudy {

class live_vip_manager final : public vip_manager {
 public:
  /// Creates a manager for the virtual IP addresses in `options`. Removes any of these addresses
  /// that a previous process left on the network interface, and appends the removed addresses to
  /// `stale_addresses`. Fails with a one-line message for the operator if Linux capabilities are
  /// missing or the interface does not exist.
  static result<std::shared_ptr<vip_manager>> open(vip_options options,
                                                   std::vector<ip_prefix>& stale_addresses);

  void watch(caf::actor watcher, event_callback f) override;
  void acquire(time_point until, caf::actor receiver, status_callback on_done) override;
  void hold_until(time_point until) override { worker_->hold_until(until); }
  void release(caf::actor receiver, status_callback on_done) override;
  void announce() override { worker_->announce(); }
  void probe(duration wait, caf::actor receiver, probe_callback on_done) override;
  const std::vector<ip_prefix>& addresses() const override { return worker_->options().addresses; }
  hardware_address mac_address() const override { return worker_->interface().hardware; }
  bool is_link_up() const override { return worker_->interface().up; }

 private:
  explicit live_vip_manager(std::unique_ptr<vip_worker> worker) : worker_(std::move(worker)) {}
  std::unique_ptr<vip_worker> worker_;
};

}  // namespace understudy
