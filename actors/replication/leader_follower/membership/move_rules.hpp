#pragma once
/// The rules by which a Raft group follows its assignment in the cluster view. Pure: no actor, no
/// clock, no I/O. The leader carries out the steps (replica_mover.hpp).
///
/// Two lists name the nodes of a group. The assignment reaches each node with some delay, and the
/// configuration is in the log. A move brings the configuration in line with the assignment: the
/// leader adds each *joining* node as a learner, promotes the learner, and then removes each
/// *retiring* node. Every step is one single-server change, which the rules of configuration.hpp
/// must allow. The next step depends only on the two lists, so a new leader simply continues.
///
/// Invariant: a leader ignores an assignment that is older than the version stored in the latest
/// configuration. Suppose that version 5 adds d to a, b and c, and version 6 cancels that move. The
/// leader a removes d again, and d deletes its data. If b, which still has version 5, now becomes
/// leader, b would add d once more. But a has stored version 6 in the configuration, so b waits for
/// a newer view. For this reason, a leader records the version even if no member changes.
///
/// Invariant: a move ends only when the configuration with the final members and the assignment's
/// version is committed. A retiring node deletes its data when the move ends. If its removal were
/// still uncommitted, a new leader could truncate that entry, and the node would be a voter again,
/// without its log.
///
/// Source: Raft thesis (Ongaro 2014), 4.4; the partition reconfiguration of Redpanda.

#include "actors/replication/leader_follower/membership/configuration.hpp"
#include "runtime/node/cluster/cluster_view.hpp"

#include <functional>
#include <vector>

namespace understudy::raft {

/// What a leader has to do next for a move.
struct raft_move_decision {
  enum class action : std::uint8_t {
    none,  ///< The assignment has no move, or is older than the configuration.
    add_learner,
    promote,
    hand_over,  ///< The leader is the next node to be removed, so another voter must lead.
    remove,
    record_version,  ///< The members are final, but the configuration has an older version.
    await_commit,
    report_done,
  };
  action what = action::none;
  node_id node = {};  ///< The node to add, promote or remove.

  friend bool operator==(const raft_move_decision&, const raft_move_decision&) = default;
};

/// The leader's knowledge besides the assignment and the latest configuration.
struct raft_move_context {
  node_id leader;
  log_index commit;
};

namespace rules {

/// Returns the next step from the configuration `latest` toward `target`.
raft_move_decision next_move_step(const assignment& target, const group_configuration& latest,
                                  const raft_move_context& context);

/// Returns the move `target` without the replicas whose nodes have left the cluster, so that the
/// move does not wait for them. A later move takes these nodes out of the assignment.
///
/// Such a voter stays if witnesses would be the majority without it. Raft refuses that change, so
/// the move would never end.
assignment without_removed_nodes(assignment target, const group_configuration& latest,
                                 const std::function<bool(node_id)>& is_removed);

/// Returns true if `target` is current and has no move, but `latest` has other voters.
///
/// A disk rollback can undo a move that the view counts as finished. Suppose that d has replaced a
/// among a, b and c, and then the disks of b and c return to their state before the move. The group
/// again lists a, which has deleted its replica. The leader adds d as if it were joining, and
/// removes a.
bool differs_from_assignment(const assignment& target, const group_configuration& latest);

/// Returns true if the move in `target` adds `node`.
bool is_joining(const assignment& target, node_id node);
/// Returns true if the move in `target` removes `node`.
bool is_retiring(const assignment& target, node_id node);

/// Returns the nodes that may bootstrap the group, that is, create it with an empty log. These are
/// the replicas of the first assignment, even if a move is removing them. Returns no node once a
/// move has ended, which proves that the group exists.
///
/// Suppose that the only replica has moved from a to d, and d loses its disk. All assigned nodes
/// are now empty, just as at the first start. If d could bootstrap, d would serve an empty
/// partition, and hide the loss.
std::vector<node_id> initial_replicas(const assignment& target);

}  // namespace rules
}  // namespace understudy::raft
