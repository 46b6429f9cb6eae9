#pragma once
/// Simulates virtual IP addresses (VIPs). vip_tracker records which node holds a group's addresses
/// at each virtual time, and creates each simulated node's implementation of the `vip_manager`
/// interface.
///
/// The test owns the tracker, which must outlive the simulated nodes. A node holds the addresses
/// until the node releases the addresses or the addresses' lifetime expires on the node's clock. As
/// with address lifetimes in the Linux kernel, expiry also applies to a paused, partitioned or dead
/// node. A dead node therefore counts as a holder until the lifetime expires. Releases and
/// callbacks take a short random time.

#include "runtime/node/context.hpp"
#include "runtime/ports/vip_manager.hpp"
#include "runtime/simulation/simulation.hpp"

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace understudy {

class sim_vip_manager;

class vip_tracker {
 public:
  /// A span of virtual time during which one node holds the virtual IP addresses.
  struct hold_interval {
    std::string node;
    duration from{};
    /// The time at which the node stops holding the virtual IP addresses. Renewing the addresses'
    /// lifetime may postpone this time, and releasing the addresses may advance this time.
    duration to{};
    /// True once the node has started to release the virtual IP addresses. Renewals of the
    /// addresses' lifetime are then ignored.
    bool releasing = false;
  };

  /// Connects the tracker to `sim`. After `sim` is destroyed, the tracker may only be destroyed.
  void attach(simulation& sim) { sim_ = &sim; }

  /// Creates the vip_manager, which acquires and releases virtual IP addresses, for a newly started
  /// process of `node`. Releases any addresses that the node's previous process still holds.
  std::shared_ptr<vip_manager> make_manager(const node_ptr& node);
  /// Delivers a network interface event to the actor on `node` that watches the node's virtual IP
  /// addresses through the vip_manager.
  void inject_event(const std::string& node, const vip_event& event);
  /// Connects or disconnects the interface of `node` that holds the addresses. The state outlasts a
  /// restart, and does not affect the links between the nodes.
  void set_link_up(const std::string& node, bool is_up);
  /// Makes each attempt of `node` to add the addresses fail, or succeed again.
  void set_acquire_fails(const std::string& node, bool fails);

  /// Returns the sorted names of the nodes that currently hold the virtual IP addresses.
  std::vector<std::string> holders() const;
  /// Returns the time spans of all holders so far.
  const std::vector<hold_interval>& holds() const { return holds_; }
  duration now() const { return sim_->now(); }

  /// If set, the MAC address of a simulated host outside the cluster that also uses the virtual IP
  /// addresses. ARP probes report that host as an address conflict.
  std::optional<hardware_address> conflicting_host;

 private:
  friend class sim_vip_manager;

  simulation* sim_ = nullptr;
  std::vector<hold_interval> holds_;
  /// For each node name, the index in `holds_` of the latest time span in which the node held the
  /// virtual IP addresses.
  std::map<std::string, std::size_t> latest_hold_;
  std::map<std::string, std::weak_ptr<sim_vip_manager>> managers_;
  std::set<std::string> disconnected_;
  std::set<std::string> failing_;
};

}  // namespace understudy
