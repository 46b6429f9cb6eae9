#pragma once
/// Loads a snapshot that a leader sent, a block at a time. Blocking: for a job in steps.
///
/// Verifies the whole file, makes a state of it beside the present one, and then gives it its final
/// name. Errors: corrupted: it is damaged, and was deleted; what the disk reports.

#include "actors/leader_follower/snapshots/snapshot_loader.hpp"

#include <cstdint>
#include <memory>
#include <optional>

namespace understudy {

/// Where the state that is loaded goes, beside the present one.
struct state_destination {
  engine_ptr engine;
  state_location records;
  std::uint64_t number = 0;
  std::uint64_t current_number = 0;  ///< 0: it lies in memory
};

class snapshot_installer {
 public:
  snapshot_installer(const snapshot_id& id, state_destination destination)
      : id_(id), destination_(std::move(destination)) {}

  /// nullopt: there is more to do. done: `found` has all of it, and `files` its name.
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

}  // namespace understudy
