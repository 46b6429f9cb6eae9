#pragma once
/// The actor that notifies a node's watchers of the committed state of entities.
///
/// A watch writes nothing. The commit hook only tells the hub which keys have changed. The hub then
/// reads each changed entity once, however many watchers the entity has, and passes the state to
/// the watchers. With leader-follower replication, the read is linearizable but served by the local
/// replica (read index), so states never go backwards, even when a replica restarts or a watcher
/// reconnects to another node.
///
/// - A node without a replica of the partition polls the entity every 100 ms.
/// - The hub reads one watched entity of each partition per second. If a read fails, the hub tells
///   the partition's watchers that their state is stale.
/// - Backpressure: a watcher that cannot take a state gets only the newest state later. The hub
///   sends at most 4,000 notifications per second for one entity and about 5,000 in total, and
///   skips states beyond that rate, so watchers cannot take the CPU from writes.
///
/// Receives: start_watch and resume_watch (actors/client/subscription.hpp), entities_changed.

#include <understudy/actor.hpp>

#include <string>
#include <vector>

namespace understudy::entities {

/// Reports the changes of one log entry.
struct entities_changed {
  std::string service;
  /// The key_hash() of each changed stored key. Empty if any record may have changed.
  std::vector<std::uint64_t> key_hashes;
};

caf::actor spawn_watch_hub(caf::actor_system& system, const node_ptr& node);

}  // namespace understudy::entities
