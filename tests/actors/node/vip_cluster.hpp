#pragma once
/// Test fixture for a simulated cluster of the counter service with a virtual address that follows
/// the leader. A `vip_tracker` records which nodes hold the address at each time.

#include <understudy/simulated_cluster.hpp>

#include "runtime/simulation/machine/sim_vip_manager.hpp"

#include <string>

namespace understudy::test {

class vip_cluster {
 public:
  /// Creates the cluster. If `lease` is true, the simulator checks after every event that at most
  /// one node holds the address.
  explicit vip_cluster(cluster_options options, bool lease = true);

  simulated_cluster& nodes() { return nodes_; }
  vip_tracker& tracker() { return tracker_; }
  std::string leader() const { return nodes_.leader(); }
  /// Returns the node that holds the address, or an empty string if no node or several nodes hold
  /// the address.
  std::string holder() const;
  /// Runs the simulation until the leader has been the only holder of the address for one second.
  /// Returns false if `limit` passes first.
  bool settles(duration limit = std::chrono::seconds{10});
  /// Runs the simulation until `node` is the only holder of the address. Returns false if `limit`
  /// passes first.
  bool held_by(const std::string& node, duration limit);
  /// Returns the number of timeline entries that contain `text`.
  std::size_t log_count(const std::string& text) { return nodes_.world().timeline().count(text); }

 private:
  vip_tracker tracker_;
  simulated_cluster nodes_;
};

}  // namespace understudy::test
