#pragma once
/// The protocol of the command `backup`, for every replication pattern:
///
///   1. pause   no partition with entities handles messages from now on
///   2. locate  find the position of each partition's acknowledged writes
///   3. pin     one replica of each partition reaches that position, and pins a snapshot
///   4. resume  the partitions confirm that the pause has lasted until now
///   5. read    stream the schema catalog, the snapshots and their idempotency keys into the file,
///              while writes and messages continue
///
/// The snapshots form a consistent cut (Chandy and Lamport, 1985). No receiver changes its inbox
/// between the steps 1 and 4. A message that a snapshot shows as handled was therefore sent before
/// step 2, and is in its sender's snapshot. A message that a snapshot shows as erased was handled
/// before step 1, and so its effect is in the receiver's snapshot.
///
/// Clients, timers and effects never pause, because each of their steps changes one partition.
///
/// A backup that *freezes* the cluster replaces the pause by a marker that stops all work for good
/// (runtime/service/import_records.hpp). The backup then holds the cluster's last state, and no
/// timer or message runs both in this cluster and in the restored one. Nor does a singleton
/// (hold.hpp).

#include "actors/cluster/backup/agent_client.hpp"
#include "actors/cluster/backup/backup_file.hpp"

namespace understudy::backup {

/// The end of the error of a backup that has failed after freezing the cluster.
inline constexpr const char* frozen_cluster_advice =
    "the cluster may be frozen, fully or in part: repeat the backup, or run `backup --unfreeze`";

struct backup_options {
  std::uint64_t backup_id = 0;  ///< A random number.
  std::string cluster = {};
  std::int64_t now_ms = 0;  ///< Milliseconds since the Unix epoch.
  /// If true, an unavailable partition causes a warning instead of an error, provided that any
  /// replica of the partition is reachable.
  bool best_effort = false;
  /// If true, the cluster executes nothing until unfreeze_cluster(), even if the backup fails.
  /// Needs all nodes.
  bool freezes = false;
  std::function<void(const totals&)> on_progress = [](const totals&) {};
};

struct backup_report {
  manifest content;
  totals size;
};

/// Writes a backup of all replicated services to `sink`. After an error, the written bytes are not
/// a valid backup.
result<backup_report> take_backup(const transport& nodes, const backup_options& options,
                                  byte_sink sink);

/// Lets a frozen cluster continue. `attempt_id` is a random number. Unfreezes what it can reach,
/// but fails if an unreachable multi-writer replica may still have a marker.
status unfreeze_cluster(const transport& nodes, std::uint64_t attempt_id);

}  // namespace understudy::backup
