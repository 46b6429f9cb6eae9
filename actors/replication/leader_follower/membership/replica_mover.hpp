#pragma once
/// The Raft leader's side of a move, which adds a node to the group, removes a node, or both. The
/// mover derives the next step from the partition's assignment, the list of nodes that the
/// controller wants (move_rules.hpp). It passes the membership change to the conf_changer, and
/// reports the progress to the controller. A leader that is to be removed hands over through the
/// leader_balancer.
///
/// The mover has no state, so a move continues after any change of the leader or the controller.
/// The group does not quiesce during a move, because the heartbeats repeat steps and reports.
///
/// Sends: move_report.

#include "actors/replication/leader_follower/roles.hpp"

namespace understudy::raft::replica_mover {

/// Takes the next step of the move in progress, if any, and reports to the controller. Call on
/// every heartbeat, and after a configuration has been committed.
void advance(leader_actor* self);

/// Returns true if the leader's view has a move for the group.
bool is_moving(const role_base& self);

}  // namespace understudy::raft::replica_mover
