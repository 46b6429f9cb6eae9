#pragma once
/// The state machine of a move. Pure.
///
/// The controller, the one actor that edits assignments, publishes each phase as a new version of
/// the assignment. The nodes do the work and send reports, from which the controller derives the
/// next phase. The assignment holds the whole state of the move, so a new controller simply
/// continues.
///
/// The table shows the replacement of a by d. In the phase `copying`, d prepares while the old
/// replicas serve. The phase `switching` begins with the *switch*, which puts d on the list in
/// place of a. The node a is then *retiring*: it keeps its data until the other nodes no longer
/// need it.
///
/// | protocol     | phase     | replicas | ends when                                         |
/// |--------------|-----------|----------|---------------------------------------------------|
/// | consensus    | switching | b c d    | the leader has committed the new members          |
/// | merge        | copying   | a b c    | d has copied the records                          |
/// |              | switching | b c d    | d has merged with at least half of a, b and c     |
/// | lease        | copying   | a b c    | d has reported the id of its lease file           |
/// |              | switching | b c d    | d has the promises of at least half of a, b and c |
///
/// After `switching`, the step is `none`: the move is over, and the next move may begin. In a Raft
/// group or a lease group, the assignment drops a at the same time. In a multi-writer partition, a
/// remains retiring until it reports that a majority of the replicas has all its entries (the step
/// "Hand over" in move_participant.cpp). Only then does the assignment drop a, which may now delete
/// its data.
///
/// A forced recovery puts a Raft group into the step `frozen` (recovery_rules.hpp). Once each
/// replica has reported its log, the step `switching` leads from the replica with the best log to
/// all of them.

#include "runtime/node/cluster/cluster_view.hpp"
#include "runtime/node/controller_client.hpp"

#include <optional>
#include <span>

namespace understudy::metadata {

// Each function returns the successor of `current` with the version `version`, or nullopt if the
// assignment does not change.

/// Starts a move that adds `add` and removes `remove`. One of the two nodes may be none.
std::optional<assignment> begin_move(move_protocol protocol, const assignment& current, node_id add,
                                     node_id remove, std::uint64_t version);

/// Takes the next step if `reports`, which are all about `current.version`, allow that.
std::optional<assignment> advance_move(move_protocol protocol, const assignment& current,
                                       std::span<const move_report> reports, std::uint64_t version);

/// Returns true if `current` is a move that the planner has started, and whose cancellation would
/// spare the joining node the copy.
bool is_still_copying(move_protocol protocol, const assignment& current);

/// Lets a Raft move end without its joining node `node`, for a move that has no way back. Returns
/// nullopt if `node` is the only replica.
std::optional<assignment> drop_joining_node(assignment current, node_id node,
                                            std::uint64_t version);

/// Lets a Raft move keep its leaving replica, and remove the replica `lost` instead.
assignment retarget_move(assignment current, node_id lost, std::uint64_t version);

/// Gives up the move in progress. Some nodes may have acted on the move already, so a cancellation
/// is a newer assignment, never a return to an older version. The result has the replicas from
/// before the move, unless a multi-writer move has passed the switch. Returns nullopt if there is
/// no move, or if the move can no longer be cancelled.
std::optional<assignment> cancel_move(move_protocol protocol, const assignment& current,
                                      std::uint64_t version);

}  // namespace understudy::metadata
