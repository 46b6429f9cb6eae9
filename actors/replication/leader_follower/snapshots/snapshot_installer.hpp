#pragma once
/// Loads a snapshot file that a Raft follower has received from the leader. Each step processes one
/// block of the file. A step waits for disk I/O, so it must run as a background work item on the
/// executor.
///
/// The installer verifies the whole file, builds a new state next to the live state and then gives
/// the snapshot its final file name. If memory is scarce, the caller loads the records later.
///
/// Errors: corrupted (the received file is then deleted), and disk errors.

#include "actors/replication/leader_follower/snapshots/snapshot_loader.hpp"

#include <cstdint>
#include <memory>
#include <optional>

namespace understudy::raft {

/// Where a follower builds the state from a received snapshot. The state in use stays in place
/// meanwhile.
struct state_destination {
  engine_ptr engine;
  state_location records;
  std::uint64_t number = 0;
  /// The number that identifies the record directory of the state in use, or 0 if that state is in
  /// memory.
  std::uint64_t current_number = 0;
  /// If true, the new state stays empty: the installer only verifies the records of the snapshot.
  bool skips_records = false;
};

class snapshot_installer {
 public:
  snapshot_installer(const snapshot_id& id, state_destination destination)
      : id_(id), destination_(std::move(destination)) {}

  /// Performs one step of installing the snapshot received from the leader. Returns nullopt if more
  /// steps are needed. On success, `snapshot` holds the loaded contents and the snapshot file has
  /// its final name.
  std::optional<status> step(const log_files& files, loaded_snapshot& snapshot);

 private:
  std::string path(const log_files& files, snapshot_kind kind) const;
  std::optional<status> load_next_block(const log_files& files, loaded_snapshot& snapshot);
  std::optional<status> start_loading(const log_files& files, loaded_snapshot& snapshot);
  status write_metadata_snapshot(const log_files& files, persistent_state& records,
                                 loaded_snapshot& snapshot) const;
  status finalize(const log_files& files, loaded_snapshot& snapshot) const;

  snapshot_id id_;
  state_destination destination_;
  std::unique_ptr<snapshot_reader> reader_;
};

}  // namespace understudy::raft
