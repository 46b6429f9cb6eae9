#pragma once
/// The state machine of a move: how the controller changes one assignment from step to step. Each
/// step is a new version of the assignment, so a new controller simply continues. Pure.
///
/// A move adds one node, removes one node, or both. The table shows the replacement of a by d.
///
/// | kind         | step      | replicas | ends when                                             |
/// |--------------|-----------|----------|-------------------------------------------------------|
/// | raft         | switching | b c d    | the leader has committed the new members              |
/// | multi_writer | copying   | a b c    | d has copied the records                              |
/// |              | switching | b c d    | d has merged with a majority of a, b and c            |
/// |              | none      | b c d    | a retires once a majority has all entries of a        |
/// | lease        | copying   | a b c    | d has reported the id of its lease file               |
/// |              | switching | b c d    | d has the highest promise of a majority of a, b and c |

#include "runtime/cluster/cluster_view.hpp"
#include "runtime/node/controller_client.hpp"

#include <optional>
#include <span>

namespace understudy::metadata {

// Each function returns the successor of `current` with the version `version`, or nullopt if the
// assignment does not change.

/// Starts a move that adds `add` and removes `remove`. One of the two nodes may be none.
std::optional<assignment> begin_move(group_kind kind, const assignment& current, node_id add,
                                     node_id remove, std::uint64_t version);

/// Takes the next step if `reports`, which are all about `current.version`, allow that.
std::optional<assignment> advance_move(group_kind kind, const assignment& current,
                                       std::span<const move_report> reports, std::uint64_t version);

/// Returns to the replicas before the move in progress. A cancellation is a newer assignment.
std::optional<assignment> cancel_move(group_kind kind, const assignment& current,
                                      std::uint64_t version);

}  // namespace understudy::metadata
