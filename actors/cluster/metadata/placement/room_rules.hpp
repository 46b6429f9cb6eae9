#pragma once
/// Tells in advance whether a change of the nodes fits into the cluster's memory and disks. Pure.

#include <understudy/error.hpp>

#include "actors/cluster/metadata/placement/planner.hpp"

#include <string>

namespace understudy::metadata {

inline constexpr const char* more_room_advice =
    "add a node with `run --join`, give the nodes more memory or disk space, or delete records";

/// Checks that the other nodes could take the replicas of `node`. The error has the numbers. The
/// replicas of the nodes that are draining or lost already are placed first.
status check_room_for_departure(cluster_view view, const absences& absent, const cluster_room& room,
                                node_id node);

/// Checks that `node`, which `view` lists as a new node, is large enough. The node must have room
/// for all replicas that it has to store, and for one replica of any other service.
status check_room_for_join(const cluster_view& view, cluster_room room, node_id node,
                           node_room own);

/// Returns a warning if the loss of some node would not fit, or an empty string.
std::string loss_warning(const cluster_view& view, const absences& absent,
                         const cluster_room& room);

}  // namespace understudy::metadata
