#pragma once
/// Startup recovery of a Raft replica: loads the newest usable snapshot from disk and replays the
/// log entries that follow the snapshot.
///
/// A corrupted snapshot is reported and skipped. The previous snapshot is used instead, provided
/// that the log reaches back to that snapshot.
///
/// The files may be unable to restore every entry that the replica has acknowledged to a leader.
/// The files are then set aside (runtime/storage/quarantine.hpp), and the replica starts empty. The
/// replica does not count toward quorums until it has caught up (recovery_state.hpp).

#include "actors/replication/leader_follower/group.hpp"
#include "actors/replication/leader_follower/store.hpp"

namespace understudy::raft {

/// Tells whether other nodes have replicas of the group. Affects only the events of a repair.
enum class peer_replicas : unsigned char { some, none };

/// Opens the store whose change log is in `directory`. Blocks on disk I/O, so call this function
/// from an executor work item. Errors: corrupted if the store cannot be opened even after
/// quarantine, newer_format, and disk errors.
result<std::unique_ptr<replica_store>> open_store(const ports& node_ports,
                                                  const std::string& directory,
                                                  const replica_limits& limits = {},
                                                  const engine_ptr& engine = memory_engine(),
                                                  peer_replicas peers = peer_replicas::some);

/// Returns the snapshot directory next to the log: "lists/log" -> "lists/snapshots".
std::string snapshot_directory(const std::string& log_directory);
/// Returns the directory in which a disk-based engine stores records: "lists/log" ->
/// "lists/records".
std::string record_directory(const std::string& log_directory);
/// Returns the path of the recovery state file: "lists/log" -> "lists/MANIFEST".
std::string recovery_state_file(const std::string& log_directory);
/// Returns the directory of the loss journal: "lists/log" -> "lists/losses".
std::string loss_directory(const std::string& log_directory);

}  // namespace understudy::raft
