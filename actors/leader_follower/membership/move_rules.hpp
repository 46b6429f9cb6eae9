#pragma once
/// The rules by which a Raft group follows its assignment in the cluster view. Pure: no actor, no
/// clock, no I/O. The leader carries out the steps (replica_mover.hpp).
///
/// A move is a difference to the members in the log: the leader adds each joining node as a
/// learner, promotes the learner, and then removes each retiring node. Every step is one
/// single-server change, which the rules of configuration.hpp must allow. The next step depends
/// only on the assignment and the latest configuration, so a new leader simply continues.
///
/// Invariants:
/// - Each configuration stores the newest assignment version that its leader knew, and a leader
///   ignores older assignments. A leader with a stale view therefore never undoes a newer move.
/// - A move ends only when a committed configuration has the final members and the assignment's
///   version. The retiring nodes delete their data after that.
///
/// Source: Raft thesis (Ongaro 2014), 4.4; the partition reconfiguration of Redpanda.

#include "actors/leader_follower/membership/configuration.hpp"
#include "runtime/cluster/cluster_view.hpp"

#include <vector>

namespace understudy::raft {

/// What a leader has to do next for a move.
struct raft_move_step {
  enum class action : std::uint8_t {
    none,  ///< The assignment has no move, or is older than the configuration.
    add_learner,
    add_witness_learner,
    promote,
    hand_over,  ///< The leader is the next node to be removed, so another voter must lead.
    remove,
    record_version,  ///< The members are final, but the configuration has an older version.
    await_commit,
    report_done,
  };
  action what = action::none;
  node_id node = {};  ///< The node to add, promote or remove.

  friend bool operator==(const raft_move_step&, const raft_move_step&) = default;
};

/// The leader's knowledge besides the assignment and the latest configuration.
struct raft_move_context {
  node_id leader;
  log_index commit;
  std::vector<node_id> configured_witnesses = {};  ///< The witnesses of the configuration file.
};

namespace rules {

/// Returns the next step from the configuration `latest` toward `target`. A node that replaces a
/// witness becomes a witness. So does a configured witness that replaces no node.
raft_move_step next_move_step(const assignment& target, const group_configuration& latest,
                              const raft_move_context& context);

/// Returns true if the move in `target` adds `node`.
bool is_joining(const assignment& target, node_id node);
/// Returns true if the move in `target` removes `node`.
bool is_retiring(const assignment& target, node_id node);

/// Returns the nodes that may bootstrap the group: the initial replicas, including retiring ones.
/// Returns no node once a move has proven that the group exists.
std::vector<node_id> initial_replicas(const assignment& target);

/// Returns true if an operator has removed `node`, which the committed configuration `committed`
/// lacks. Returns false if a move has removed the node or adds the node again, and if `target` is
/// too old to tell.
bool is_removed_by_operator(const assignment& target, const group_configuration& committed,
                            node_id node);

}  // namespace rules
}  // namespace understudy::raft
