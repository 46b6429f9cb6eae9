#pragma once
/// Computes the first cluster view after a forced recovery (docs/operate/recovery.md). Pure.
///
/// A recovered view starts a new *generation*, the upper bits of the view's version. The next
/// version number would not do: the survivor may have version 10 while the lost nodes have
/// committed 11 and 12, and a node with one of these views would ignore the recovered view.
///
/// Each partition has an *assignment* in the view, which lists its replicas and the version that
/// added each of them (assignment::since()). A node that keeps a replica must keep that version
/// too. With a newer version, the node would conclude that it was removed and added again, and
/// would delete the very files that the recovery is meant to save.

#include "actors/cluster/planner.hpp"

#include <set>

namespace understudy::metadata {

/// Returns a view with the nodes and groups of `configured`, in which `survivor` is the
/// only replica of every partition. The settings, users and revoked keys come from
/// `stored`, the survivor's previous view.
cluster_view view_of_sole_survivor(const cluster_view& stored, cluster_view configured,
                                   node_id survivor);

/// The nodes that the operator declares lost.
struct node_loss {
  std::set<node_id> lost;
};

/// Returns true if the partition cannot continue without a forced recovery. During a move, both the
/// old and the new replicas need a surviving majority. If d is replacing a among a, b and c, and a
/// and b are lost, then c and d are a majority of the new replicas, but d may have no data yet.
bool has_lost_majority(const assignment& current, const node_loss& loss);

/// Returns the only node that may write the recovered view: the first surviving member of the
/// metadata group, or else the first surviving node. Two writers could produce different views with
/// the same version. Returns none if no node survives.
node_id recovery_coordinator(const cluster_view& view, const node_loss& loss);

/// Returns the successor of `view` in which the lost nodes are leaving, and in which each partition
/// that has lost its majority continues with surviving replicas. A Raft group keeps one replica. A
/// partition without a surviving replica starts empty on the recovery coordinator.
cluster_view view_without_lost_majorities(cluster_view view, const node_loss& loss);

/// Returns true if `node` is the only replica of `current`, apart from a node that a move adds.
bool is_sole_replica(const assignment& current, node_id node);

}  // namespace understudy::metadata
