#pragma once
/// The changes of the cluster view in a forced recovery (docs/operate/recovery.md). Pure.
/// recovery_plan.hpp decides which groups need one.
///
/// One new view removes the lost nodes, and gives each group without a majority to its survivors:
/// - A multi-writer partition or a lease group continues at once, because the view alone defines
///   its members. Its other survivors hand over their entries. The partition may start empty, but
///   only once, so a replica that starts waits for the end of the recovery (admission.hpp).
/// - A Raft group enters the step `frozen`. The rest happens like a move (move_steps.hpp), so the
///   recovery continues by itself after any interruption.
///
/// The controller commits that view like any other. If the metadata group is among the groups,
/// there is no controller. The *recovery driver* then stores the view itself, and the view
/// starts a new *generation*, the upper bits of its version. The next version number would not do:
/// the survivors may have version 10 while the lost nodes have committed 11 and 12, and a returning
/// node would ignore the recovered view.
///
/// A node that keeps a replica must keep the version that added it (assignment::since()). With a
/// newer version, the node would conclude that it was removed and added again, and would delete the
/// very files that the recovery is meant to save.
///
/// Source: the online unsafe recovery of TiKV, and the loss-of-quorum recovery of CockroachDB.

#include <understudy/error.hpp>

#include "actors/cluster/metadata/controller_rules.hpp"

#include <string>
#include <vector>

namespace understudy::metadata {

/// A partition or lease group that has lost its majority.
struct lost_group {
  std::string name;
  std::uint32_t partition = 0;
  std::uint64_t assignment_version = 0;  ///< The version that the operator's plan is about.
  bool starts_empty = false;             ///< True if no survivor has a usable replica.

  friend bool operator==(const lost_group&, const lost_group&) = default;
};

/// A recovery that the operator has confirmed.
struct recovery_order {
  std::vector<std::string> lost = {};  ///< The names of the lost nodes.
  std::uint64_t view_version = 0;
  std::vector<lost_group> groups = {};

  bool includes_metadata_group() const;
};

void write_order(const recovery_order& order, message::ClusterCommand::Recovery::Builder to);
recovery_order read_order(message::ClusterCommand::Recovery::Reader from);

/// Returns the only node that may store a view of a new generation: the first survivor by name. Two
/// such nodes could produce different views with the same version.
node_id recovery_driver(const cluster_view& view, const recovery_order& order);

/// Carries out `order` on `view`, which already has its new version. Rejects the order if a lost
/// node is not absent, or if an assignment has changed since the plan.
status apply_recovery(cluster_view& view, const recovery_order& order,
                      const command_context& context);

}  // namespace understudy::metadata
