#pragma once
/// The rules by which the replicas of a multi-writer partition follow a move. Pure: no actor, no
/// clock, no I/O. move_participant.cpp shows the protocol from top to bottom.
///
/// The *switch* is the version in which the new list takes the place of the *previous replicas*.
/// *Earlier writes* are the writes that were acknowledged under older versions.
///
/// A replica *counts* if its answers may be part of a read quorum or a write quorum. A new replica
/// does not count until it has caught up and has marked its data directory as *initialized*.
///
/// Invariant: read and write quorums intersect, also across a move. In any majority of the replicas
/// whose members all count, at least one member has each write that a majority has acknowledged.
/// The functions below show the failures that would break this invariant.

#include "actors/replication/multi_writer/crdt/version_vector.hpp"
#include "runtime/node/cluster/cluster_view.hpp"

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

namespace understudy::multi_writer {

/// The part that one node plays in an assignment.
enum class replica_role : unsigned char {
  none,
  joining,   ///< Copies the records. Executes no requests, and counts toward no quorum.
  replica,   ///< Counts toward quorums, once the node's directory is initialized.
  retiring,  ///< Hands over its entries. Executes no requests, and counts toward no quorum.
};

replica_role role_in(const assignment& nodes, node_id node);

/// Returns true if acknowledged writes may depend on `node`: the node is a replica, or was a
/// replica before the switch of the move in progress.
bool is_source(const assignment& nodes, node_id node);

/// Returns the number of nodes, out of `replicas`, that intersect every majority.
constexpr std::size_t intersecting_count(std::size_t replicas) {
  return (replicas + 1) / 2;
}

/// The log entries that one node is known to have. Only describes a node whose directory is
/// initialized, and that has adopted the same version of the assignment as the local node.
struct replica_entries {
  node_id node;
  /// The durable entries at some time after the node had adopted the assignment. These entries
  /// include all writes that the node has acknowledged under earlier assignments.
  crdt::version_vector at_adoption = {};
  crdt::version_vector durable = {};
};

/// Returns true if a joining node, which has stored the entries `durable`, may begin to count. The
/// node must have *merged* with at least half of the previous replicas: it must have every entry
/// that each of them had after adopting the switch. Half is enough, because it intersects every
/// majority: two of three replicas, but also two of four.
///
/// Suppose that d replaces a among a, b and c, and that only a and b have stored the acknowledged
/// write x. If d counted at once, or after merging with c alone, a read from c and d would reach a
/// majority of b, c and d, and would miss x. Any two previous replicas include a or b, so d
/// receives x from them. Nor can d miss a write that comes later: these two replicas no longer
/// acknowledge writes under the old version, and the third replica alone is no majority.
bool has_merged_with_previous(const assignment& nodes, const crdt::version_vector& durable,
                              std::span<const replica_entries> known);

/// Returns true if a majority of the replicas has stored all of `entries`.
bool is_on_majority(const assignment& nodes, const crdt::version_vector& entries,
                    std::span<const replica_entries> known);

/// Returns true if a move that only removes a replica may end. Each earlier write must first be on
/// a majority of the remaining replicas.
///
/// Suppose that a, b and c, out of the five replicas a to e, have stored the write x. After the
/// removal of a, x is on two of four replicas, and every majority of three still sees x. But if b
/// were removed next, d and e would be a majority of c, d and e, and would miss x.
///
/// No node knows which writes were acknowledged, but any majority of the remaining replicas has all
/// of them between its members. The function therefore takes the entries that each remaining
/// replica had after adopting the switch (replica_entries::at_adoption), and calls the replica done
/// once a majority of the remaining replicas has stored these entries. The move may end when a
/// majority of the remaining replicas is done.
bool are_earlier_writes_on_majority(const assignment& nodes,
                                    std::span<const replica_entries> known);

}  // namespace understudy::multi_writer
