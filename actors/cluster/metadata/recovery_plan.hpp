#pragma once
/// Decides from the status of all surviving nodes which groups need a forced recovery, and tells
/// the operator what will be lost. Pure. recovery_rules.hpp carries out the result.

#include "actors/cluster/metadata/recovery_rules.hpp"

#include <map>
#include <string>
#include <vector>

#include "messages/status.capnp.h"

namespace understudy::metadata {

/// The status, with `per_partition`, of each node that has responded, by name.
using node_statuses = std::map<std::string, message::NodeStatus::Reader>;

struct recovery_plan {
  recovery_order order = {};                  ///< Has no groups if every group has a majority.
  std::vector<std::string> description = {};  ///< One line for each of these groups.
  /// Each service that lacks a majority and cannot be recovered now, with a survivor whose program
  /// lacks it.
  std::map<std::string, std::string> postponed = {};

  /// Returns a hash of the lost nodes and the groups, which names a plan of any size.
  std::string id() const;
};

inline constexpr const char* no_recovery_text =
    "nothing was changed: no group lacks a majority; run `nodes remove` for each lost node";

/// Plans the recovery without the machines `lost`. A name also stands for the silent nodes on the
/// same host, such as the processes of `--processes`. `lost` may be empty if all nodes run, and
/// some have lost their disks.
/// @returns invalid_input if a name is unknown, if a lost node runs, or if another node is silent.
///   Returns unreachable if a survivor is still loading a replica or fetching the view.
result<recovery_plan> plan_recovery(const cluster_view& view, const std::vector<std::string>& lost,
                                    const node_statuses& statuses);

/// Returns true while a Raft group of `view` is frozen, or the replica that was kept does not lead.
bool is_recovery_pending(const cluster_view& view, const node_statuses& statuses);

}  // namespace understudy::metadata
