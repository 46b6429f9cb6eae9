#pragma once
/// The controller's rule for `members add`, which registers a node in the cluster view and leaves
/// the node's place in the Raft groups to the operator. Pure.

#include "actors/cluster/controller_rules.hpp"

namespace understudy::metadata {

/// Adds `node` to the view, and lists the node as a replica of every leader-follower service that
/// runs on all nodes. No move starts, so the node runs those replicas, but neither the planner nor
/// a leader makes the node a member. A known node gets the address of `node` only while the node is
/// unreachable. Has the contract of apply_command() in controller_rules.hpp.
result<std::string> join_manually(cluster_metadata& state, const peer& node,
                                  const absences& absent);

}  // namespace understudy::metadata
