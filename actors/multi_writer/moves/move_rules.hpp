#pragma once
/// The rules by which the replicas of a multi-writer partition follow a move. Pure: no actor, no
/// clock, no I/O. move_participant.cpp shows the protocol from top to bottom.
///
/// Invariant: every majority of the replicas that count has each write that a quorum acknowledged.
/// Between two moves, a majority of the replicas stores each such write, where a replica that does
/// not count yet will receive the write before it counts.

#include "runtime/cluster/cluster_view.hpp"
#include "runtime/crdt/version_vector.hpp"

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

/// Returns a hash of the set of replicas.
std::uint64_t replicas_hash(const assignment& nodes);

/// Returns the number of nodes, out of `replicas`, that intersect every majority.
constexpr std::size_t intersecting_count(std::size_t replicas) {
  return (replicas + 1) / 2;
}

/// The entries of a node with an initialized directory that follows the current assignment.
struct replica_entries {
  node_id node;
  /// The durable entries at some time after the node had adopted the assignment. These entries
  /// include all writes that the node has acknowledged under earlier assignments.
  crdt::version_vector at_adoption = {};
  crdt::version_vector durable = {};
};

/// Returns true if `durable` has the earlier writes of enough previous replicas to intersect every
/// previous quorum. Earlier assignments can then acknowledge nothing that `durable` lacks.
bool has_merged_with_previous(const assignment& nodes, const crdt::version_vector& durable,
                              std::span<const replica_entries> known);

/// Returns true if a majority of the replicas has stored all of `entries`.
bool is_on_majority(const assignment& nodes, const crdt::version_vector& entries,
                    std::span<const replica_entries> known);

/// Returns true if a majority of the replicas has stored the earlier writes of a majority.
///
/// A removal needs this step. A write on three of five replicas may be on only two of the remaining
/// four. Every majority of the four still sees the write, but would not after a further removal.
bool are_earlier_writes_on_majority(const assignment& nodes,
                                    std::span<const replica_entries> known);

}  // namespace understudy::multi_writer
