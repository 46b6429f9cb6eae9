#pragma once
/// Selects the snapshot from which a Raft replica starts, and builds the replica's state from that
/// snapshot. The loader blocks on disk I/O and runs while the store is being opened.
///
/// There are two kinds of snapshots. The first kind only refers to the files of a disk-based
/// storage engine, which are opened in place. The second kind contains the records. The loader
/// tries the first kind before the second, each from newest to oldest.
///
/// A snapshot that fails verification twice is set aside (quarantined). A snapshot is skipped if
/// the engine files that it refers to are missing, corrupted or from a different engine. Unused
/// files are deleted only after the replica has opened successfully (clean_up()), and only if the
/// log or the loaded snapshot has all their entries.
///
/// Errors: corrupted, invalid_config or newer_format if no usable snapshot covers the compacted
/// part of the log, and disk errors.

#include "actors/replication/leader_follower/membership/configuration.hpp"
#include "actors/replication/leader_follower/recovery/epoch_history.hpp"
#include "actors/replication/leader_follower/requests/client_sessions.hpp"
#include "runtime/node/context.hpp"
#include "runtime/storage/log/change_log.hpp"
#include "runtime/storage/log/log_files.hpp"
#include "runtime/storage/snapshot/snapshot_files.hpp"
#include "runtime/storage/state/state_engine.hpp"

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <vector>

namespace understudy::raft {

namespace rules {

/// How a snapshot on disk relates to the local log.
enum class snapshot_use : unsigned char {
  extends_log,  ///< Usable: the log continues after the snapshot.
  resets_log,   ///< Usable, but the log ends before the snapshot or conflicts, and must be reset.
  none,         ///< Unusable: there is a gap between the snapshot and the log.
  /// Corruption: this replica took the snapshot itself, but the log lacks entries that were durable
  /// at that time.
  conflicts_with_log,
};
/// Classifies `snapshot` against a log that spans `first_index` to `last_index`. `epoch_at_index`
/// is the log's epoch at the snapshot's index, or nullopt if the log lacks that index.
snapshot_use classify_snapshot(const snapshot_info& snapshot, log_index first_index,
                               log_index last_index,
                               std::optional<understudy::epoch> epoch_at_index);

}  // namespace rules

/// The in-memory contents of a local or received snapshot.
struct loaded_snapshot {
  snapshot_info info;
  std::unique_ptr<understudy::state> state;
  client_sessions sessions;
  epoch_history epochs;
  group_configuration members;
  rules::snapshot_use use = rules::snapshot_use::none;
};

/// Returns a visitor that loads sessions, epochs and members into `target` and passes the records
/// to `put`. If `load_metadata` is false, the visitor skips the metadata blocks.
snapshot_visitor loading_visitor(loaded_snapshot& target,
                                 std::function<void(std::span<const state_change>)> put,
                                 bool load_metadata = true);

/// Loads the best snapshot in the replica's snapshot directory.
class snapshot_loader {
 public:
  snapshot_loader(const ports& node_ports, const log_files& files, const change_log& log,
                  const state_engine& engine, state_location records)
      : ports_(node_ports),
        files_(files),
        log_(log),
        engine_(engine),
        records_(std::move(records)) {}

  /// Loads the newest usable snapshot. Returns nullopt if there is no snapshot and the log starts
  /// at index 1.
  result<std::optional<loaded_snapshot>> run();
  /// Returns the usable snapshots, newest first, including the snapshot that run() loaded.
  std::vector<snapshot_info> take_usable();
  /// Deletes obsolete snapshots and all engine directories except the directory of `live_state`.
  status clean_up(understudy::state& live_state);

 private:
  status visit_file(const snapshot_name& name);
  result<bool> load(const snapshot_name& name);
  result<bool> adopt(loaded_snapshot&& found);
  result<std::unique_ptr<understudy::state>> state_of(const snapshot_info& info);
  status check_consistency(const snapshot_info& info) const;
  status check_unused_states() const;
  status confirm_corruption(const failure& corruption, const std::string& path,
                            bool load_metadata) const;
  status quarantine(const std::string& path);

  const ports& ports_;
  const log_files& files_;
  const change_log& log_;
  const state_engine& engine_;
  state_location records_;
  std::optional<loaded_snapshot> newest_;
  std::vector<snapshot_info> usable_;
  std::vector<std::string> obsolete_;
  log_index skipped_index_;   ///< The highest index of a snapshot whose engine files are unusable.
  log_index incoming_index_;  ///< The highest index of a snapshot that was being received.
  std::optional<failure>
      unusable_reason_;  ///< Why a snapshot that references engine files could not be used.
};

}  // namespace understudy::raft
