#pragma once
/// Keeps the size of a CRDT counter proportional to the number of nodes.
///
/// A counter has one contribution per origin (see cells.hpp), and a node takes a new origin at
/// every start. An increment therefore also compacts the counter: for each node, the increment
/// cancels the older contributions and moves their sum into the node's newest stable contribution.
///
/// Compaction relies on causal stability (Baquero, Almeida and Shoker, "Pure Operation-Based
/// Replicated Data Types", 2017), and needs no proof that an origin has ended:
/// - A concurrent counter reset has observed all compacted contributions, because they are stable.
///   The reset cancels the receiving contribution, and with it the carried sum.
/// - The carried sum is absolute. If two replicas, or a disk and its clone, compact a counter
///   concurrently, the sum still counts once.
/// - If a cancelled origin increments the counter again, the origin begins a new contribution.
///
/// Only a replica that was restored from a backup can lack a stable increment. If such a replica
/// resets a counter before catching up, the reset does not cancel a carried sum that includes
/// increments newer than the backup. All replicas still converge.

#include "actors/replication/multi_writer/crdt/records.hpp"

namespace understudy::crdt {

/// Adds to `change` the cancellations and carried sums that compact the cell `counter` of a record
/// in `records`. Does nothing if no node has two stable contributions.
void compact_counter(const cell& counter, const record_store& records, cell_change& change);

}  // namespace understudy::crdt
