#pragma once
/// Finds the snapshot that a replica starts from, and makes its state of it. Blocking: for opening.
///
/// What is there is tried from the newest on. First those that name records which lie on the disk
/// by themselves: they are opened as they are. Then those that have their records, which are
/// loaded. One that is found damaged twice is set aside. Records that are lost, damaged or another
/// engine's leave their snapshots out, and are deleted only once the replica is open (clean_up).
///
/// Errors: corrupted, invalid_config, newer_format: nothing that is there gives back what the log
/// no longer has; what the disk reports.

#include "actors/leader_follower/membership/configuration.hpp"
#include "actors/leader_follower/recovery/epoch_history.hpp"
#include "actors/leader_follower/requests/client_sessions.hpp"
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

namespace understudy {

namespace rules {

enum class snapshot_use : unsigned char {
  extends_log,  ///< load it; the log goes on after it
  resets_log,   ///< load it; the log here ends before it, or differs: it begins anew after it
  none,         ///< the log does not reach back to it
  conflicts_with_log,  ///< it was taken here, and the log lacks what was durable then
};
/// `at_index`: the epoch that the log has at the snapshot's index.
snapshot_use classify_snapshot(const snapshot_info& snapshot, log_index first_index,
                               log_index last_index,
                               std::optional<understudy::epoch> epoch_at_index);

}  // namespace rules

/// All of a snapshot, wherever it came from.
struct loaded_snapshot {
  snapshot_info info;
  std::unique_ptr<understudy::state> state;
  client_sessions sessions;
  epoch_history epochs;
  group_configuration members;
  rules::snapshot_use use = rules::snapshot_use::none;
};

/// Takes in all but the records. `loads`: false when the rest is only checked.
snapshot_visitor loading_visitor(loaded_snapshot& target,
                                 std::function<void(std::span<const state_change>)> put,
                                 bool load_metadata = true);

/// Of the snapshots that lie in the replica's own directory.
class snapshot_loader {
 public:
  snapshot_loader(const ports& node_ports, const log_files& files, const change_log& log,
                  const state_engine& engine, state_location records)
      : ports_(node_ports),
        files_(files),
        log_(log),
        engine_(engine),
        records_(std::move(records)) {}

  /// nullopt: there is none, and the log begins with the first entry.
  result<std::optional<loaded_snapshot>> run();
  /// Those that may be used, the newest first; the one that was loaded among them.
  std::vector<snapshot_info> take_usable();
  /// Deletes what nothing needs any more: snapshots, and all states but `kept`.
  status clean_up(understudy::state& live_state);

 private:
  status visit_file(const snapshot_name& name);
  result<bool> load(const snapshot_name& name);
  result<bool> adopt(loaded_snapshot&& found);
  result<std::unique_ptr<understudy::state>> state_of(const snapshot_info& info);
  status check_consistency(const snapshot_info& info, const understudy::state& records) const;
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
  std::optional<failure>
      unusable_reason_;  ///< why the newest that has no records could not be used
};

}  // namespace understudy
