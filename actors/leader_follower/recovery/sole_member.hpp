#pragma once
/// Turns the replica on a stopped node into the only member of its Raft group.
///
/// The replica keeps its whole log, including the entries that it does not know to be committed.
/// The lost leader may have committed such an entry and replied to the client, without having told
/// this follower yet. A new configuration entry at the end of the log replaces the members,
/// including the members of any uncommitted configuration. At its next start, the replica elects
/// itself and commits the log.
///
/// This breaks Raft's guarantees: entries that only the other members have are lost. The caller
/// must keep the former members away (actors/cluster/forced_recovery.hpp). Both functions block,
/// and need no actor system.
///
/// Source: etcd's --force-new-cluster, and RecoverCluster() of hashicorp/raft.

#include "actors/leader_follower/group.hpp"
#include "actors/leader_follower/membership/configuration.hpp"

#include <string>
#include <vector>

namespace understudy::raft {

/// A replica on a node that is not running.
struct stopped_replica {
  std::shared_ptr<disk> storage;
  std::shared_ptr<random_source> random;
  std::shared_ptr<log_sink> log;
  std::int64_t now_ms = 0;  ///< The wall-clock time.
  std::string directory;    ///< The directory of the change log.
  group_limits limits;
  engine_ptr engine;
};

/// The data that a stopped replica holds.
struct replica_inventory {
  log_index last_index;  ///< 0 if the replica has no data.
  log_index commit;      ///< A lower bound of the commit index.
  /// When the last entry was created, in milliseconds since 1970. 0 if a snapshot covers the entry.
  std::int64_t last_entry_ms = 0;
  std::vector<group_member> members;  ///< The latest configuration, committed or not.
  bool is_witness = false;
  /// True if the replica has lost data or is a copy, and has not caught up since.
  bool is_recovering = false;
  /// False if the records come from a snapshot, and the entries that complete it are missing.
  bool is_consistent = true;
};

/// Loads the replica as a start of the node would, but never sets damaged files aside. Errors:
/// corrupted, newer_format, and disk errors.
result<replica_inventory> take_inventory(const stopped_replica& replica);

/// Makes `node` the only member of the replica's group. The change is durable when the function
/// succeeds. Safe to repeat, also after a crash. Errors: as take_inventory().
status make_sole_member(const stopped_replica& replica, const std::string& node);

}  // namespace understudy::raft
