#pragma once
/// Computes the first cluster view after a forced recovery (docs/recovery.md). Pure.
///
/// A recovered view starts a new generation, so it supersedes every view that the lost nodes may
/// have committed. A node that keeps a replica also keeps its assignment::since(), because the
/// partition manager would otherwise delete the replica's files.

#include "actors/cluster/planner.hpp"

#include <set>

namespace understudy::metadata {

/// Returns a view with the nodes, settings and groups of `configured`, in which `survivor` is the
/// only replica of every partition. `stored` is the survivor's previous view.
cluster_view view_of_sole_survivor(const cluster_view& stored, cluster_view configured,
                                   node_id survivor);

/// The nodes that the operator declares lost, and the facts that the view lacks.
struct node_loss {
  std::set<node_id> lost;
  witness_names witnesses = {};
};

/// Returns true if the replicas before or after the move in `current` lack a surviving majority.
bool has_lost_majority(const assignment& current, const node_loss& loss);

/// Returns the only node that may write the recovered view: the first surviving member of the
/// metadata group, or else the first surviving node. Returns none if no node survives.
node_id recovery_coordinator(const cluster_view& view, const node_loss& loss);

/// Returns the successor of `view` in which the lost nodes are leaving, and in which each partition
/// that has lost its majority continues with surviving replicas. A Raft group keeps one replica. A
/// partition without a surviving replica starts empty on the recovery coordinator.
cluster_view view_without_lost_majorities(cluster_view view, const node_loss& loss);

/// Returns true if `node` is the only replica of `current`, apart from a node that a move adds.
bool is_sole_replica(const assignment& current, node_id node);

}  // namespace understudy::metadata
