#pragma once
/// The actor that repeats reads of committed state for a node's watchers.
///
/// A watch is a read-only message::Invoke, which the hub repeats whenever the commit hook reports a
/// change of one record. The Invoke reads an entity's state, runs a query, or looks for the reply
/// to an open request. Watchers with equal Invokes share one read. A watch writes nothing, and no
/// other node knows about it. With leader-follower replication, the read is linearizable but served
/// by the local replica (read index), so results never go backwards, even when a replica restarts
/// or a watcher reconnects to another node.
///
/// A query whose request and reply have a Text field `cursor` is a *stream*. A watcher that has
/// taken a reply moves to the read with that reply's cursor, where it meets the other watchers at
/// the same position.
///
/// - A node without a replica of the partition polls every 100 ms.
/// - The hub repeats one read of each partition per second. If a read fails, the hub tells the
///   partition's watchers that their value is stale.
/// - Backpressure: the hub keeps no results. A watcher that cannot take a result stays at its read,
///   which runs again when the watcher is ready. A stream therefore skips nothing.
/// - A watcher for which a page is too large moves to a read with smaller pages, until it has
///   reached the end of the stream.
/// - The hub sends at most 4,000 notifications per second for one entity, and makes about 5,000
///   reads and notifications in total, so watchers cannot take the CPU from writes. Waits for a
///   reply are exempt, because they read only about twice for each call.
/// - The reads of one user, partition and request type form a *read group*, which runs one batch at
///   a time. Groups take turns. After a batch of queries, a group rests for as long as the batch
///   took, and longer for large replies, so that expensive queries mostly delay their own group.
///
/// Receives: start_watch and resume_watch (actors/client/subscription.hpp), entities_changed.

#include "runtime/node/node_actor.hpp"

#include <string>
#include <vector>

namespace understudy::entities {

/// Reports the changes of one log entry.
struct entities_changed {
  std::string service;
  /// The key_hash() of the stored key of each changed entity and of each new reply to an open
  /// request. Empty if any record may have changed.
  std::vector<std::uint64_t> key_hashes;
};

caf::actor spawn_watch_hub(caf::actor_system& system, const node_ptr& node);

}  // namespace understudy::entities
