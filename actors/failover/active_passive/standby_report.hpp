#pragma once
/// Tells the operator whether this node of an active-passive group could take over, through the
/// log, the metrics and the node's notices. Owned by the role supervisor.

#include "actors/failover/active_passive/group_tracker.hpp"
#include "actors/failover/active_passive/roles.hpp"

#include <map>
#include <string>

namespace understudy::active_passive {

class standby_report {
 public:
  standby_report(node_ptr node, group_ptr group);

  void set_role(role current);
  /// Records what keeps the node from taking over. Logs a wait that may need the operator.
  void set_obstacle(const obstacle& current);
  /// Records why the lease file cannot be written. An empty `error` means that the disk works.
  void set_disk_error(const std::string& error);
  /// Records that the lease file is corrupted, until the next call of set_disk_error().
  void set_corruption(const std::string& error);
  /// Reports if the timing or the safety that `peer` advertises differs from this node's.
  void compare_timing(node_id peer, const peer_timing& advertised);
  /// Removes the notices, and releases the node. No other function may be called afterwards.
  void withdraw();

  const obstacle& current_obstacle() const { return obstacle_; }

 private:
  void update_metrics();
  void log_event(const std::string& text);

  node_ptr node_;
  group_ptr group_;
  role role_ = role::ineligible;  ///< Until the first role starts, the node cannot take over.
  obstacle obstacle_;
  std::string disk_error_;
  std::map<node_id, std::string_view> differing_keys_;  ///< Empty for a peer that agrees.
};

}  // namespace understudy::active_passive
