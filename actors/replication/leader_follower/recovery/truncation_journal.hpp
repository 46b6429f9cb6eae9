#pragma once
/// Lets an operator see which writes were lost when Raft truncates a follower's log. The follower
/// first copies the affected entries to the loss journal, an on-disk record of discarded writes.
/// The truncation happens only after the copy is durable.
///
/// With acknowledgement `async`, the leader may have reported success to the client before a
/// majority stored the entry. Each such request gets its own journal record, an "acknowledged
/// loss", which includes the request body. All other changes of the entry share one record, an
/// "unacknowledged loss", because their clients were never told of success.
///
/// Journaling is idempotent, so a replica can repeat the step after a crash. A truncated entry is
/// not necessarily lost: another replica that has the entry may become leader and commit the entry.
/// The journal then marks the loss as survived.

#include "actors/replication/leader_follower/recovery/epoch_history.hpp"
#include "actors/replication/leader_follower/requests/client_sessions.hpp"
#include "actors/replication/leader_follower/roles.hpp"
#include "actors/replication/losses/loss.hpp"
#include "runtime/core/records/partition.hpp"
#include "runtime/node/context.hpp"
#include "runtime/storage/log/change_log.hpp"

#include <functional>
#include <string>
#include <vector>

namespace understudy::raft {

/// Returns the loss journal records for truncating `entry`. The result is empty if no client
/// request in the entry changed a record.
std::vector<loss> losses_of(const log_entry& entry, const std::string& service,
                            const partition_id& partition, const node_context& node,
                            const std::string& reason);
/// Like the function above, but copies the fields that do not come from `entry` from `base`.
std::vector<loss> losses_of(const log_entry& entry, loss base);

/// Adds `count` to the metric of the losses that a replica has journaled. Thread-safe.
void count_journaled_losses(metrics& registry, const std::string& service,
                            const partition_id& partition, loss_kind kind, std::size_t count);

namespace rules {

/// Determines the fate of a write that was truncated from the local log, using the epoch history
/// and session table of a snapshot that ends at `snapshot_index`. Returns:
/// - `survived` if the group committed the write's log entry.
/// - `uncertain` if the entry's epoch or the request's outcome is no longer recorded, or if a
///   client retry was executed, possibly without effect.
/// - `lost` otherwise.
loss_state loss_state_from_snapshot(const loss_key& key, session_id session,
                                    request_sequence sequence, log_index snapshot_index,
                                    const epoch_history& history, const client_sessions& sessions);

}  // namespace rules

namespace truncation_journal {

/// The error with which handle_divergence() ends the role.
inline constexpr const char* diverged_text =
    "the leader lacks entries that this replica has committed";

/// Returns true if all log entries after `last` have been copied to the loss journal (the on-disk
/// record of discarded writes) and may be truncated now. Otherwise starts the copy, or joins a copy
/// in progress, and returns false. When the copy completes, calls on_done(journaled) unless the
/// follower role has ended. `journaled` is false if the disk is full.
bool ensure_journaled_after(follower_actor* self, log_index last, const std::string& reason,
                            std::function<void(bool journaled)> on_done);

/// Handles a leader that lacks entries committed on this replica, starting at index `first`. Such a
/// divergence occurs only after too many disks were lost or rolled back. This replica may hold the
/// last copy, so the log is not truncated. Instead, the entries are journaled as lost, the files
/// are quarantined and the replica is rebuilt from the leader.
void handle_divergence(follower_actor* self, log_index first);

}  // namespace truncation_journal
}  // namespace understudy::raft
