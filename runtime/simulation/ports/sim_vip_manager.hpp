#pragma once
/// Simulates virtual IP addresses (VIPs). vip_tracker records which node holds a group's addresses
/// at each virtual time, and creates the vip_manager port of each simulated node.
///
/// The test owns the tracker, which must outlive the simulated nodes. A node holds the addresses
/// until the node releases the addresses or the lifetime expires on the node's clock. As with
/// address lifetimes in the Linux kernel, expiry also applies to a paused, partitioned or dead
/// node. A dead node therefore counts as a holder until the lifetime expires. Releases and
/// callbacks take a short random time.

#include "runtime/ports/vip_manager.hpp"
#include "runtime/simulation/simulation.hpp"

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace understudy {

class sim_vip_manager;

class vip_tracker {
 public:
  /// A span of virtual time during which one node holds the addresses.
  struct hold_interval {
    std::string node;
    duration from{};
    duration to{};  ///< A renewal may extend the end time, and a release may shorten the end time.
    bool releasing = false;  ///< True once a release has started. Renewals are then ignored.
  };
  /// Two nodes that held the addresses at the same time, and the total length of the overlap.
  struct overlap {
    std::string first;
    std::string second;
    duration length{};
  };

  /// Connects the tracker to `sim`. After `sim` is destroyed, the tracker may only be destroyed.
  void attach(simulation& sim) { sim_ = &sim; }

  /// Creates the vip_manager for a new incarnation of `node`. Releases any addresses that the
  /// previous incarnation still holds.
  std::shared_ptr<vip_manager> make_manager(const node_ptr& node);
  /// Delivers a network interface event to the actor that watches the vip_manager of `node`.
  void inject_event(const std::string& node, const vip_event& event);

  /// Returns the sorted names of the nodes that currently hold the addresses.
  std::vector<std::string> holders() const;
  /// Returns an error message if several nodes hold the addresses, or nullopt otherwise. Intended
  /// for simulation::add_check().
  std::optional<std::string> check_single_holder() const;
  /// Returns the total time for which each pair of nodes has held the addresses simultaneously.
  /// Omits pairs without an overlap.
  std::vector<overlap> overlaps() const;
  /// Returns the longest time between `from` and `to` during which no node held the addresses.
  duration longest_gap(duration from, duration to) const;
  /// If set, simulates an unrelated host with this MAC address that uses the addresses. ARP probes
  /// report the host.
  std::optional<hardware_address> conflicting_host;

 private:
  friend class sim_vip_manager;
  duration now() const { return sim_->now(); }

  simulation* sim_ = nullptr;
  std::vector<hold_interval> holds_;
  /// The index in `holds_` of each node's latest interval.
  std::map<std::string, std::size_t> latest_hold_;
  std::map<std::string, std::weak_ptr<sim_vip_manager>> managers_;
};

}  // namespace understudy
