#pragma once
/// Keeps a cluster and its restored copy from both acting on the world.
///
/// A copy cannot know whether its original still runs. Every restore therefore *holds* the effects,
/// the sends to actors, the timers and the singletons, until an operator resumes them. A freeze
/// holds the work of the original in the same way. The hold is part of the cluster view
/// (work_hold), because singletons belong to no partition.
///
///   hold     commit the hold, and wait until each node has it, and runs no singleton
///   resume   extend the time limits in each partition by the held time, and then end the hold
///
/// A singleton's epoch must exceed all epochs of the other cluster, also those after the backup.
/// Whenever a hold ends, the epochs therefore jump to the time in microseconds. The backup names a
/// lower bound too, because the clock of the new cluster may be behind.

#include "actors/cluster/backup/agent_client.hpp"
#include "actors/cluster/backup/backup_file.hpp"

namespace understudy::backup {

/// Fails if a reserved node runs version 0.1.0, which knows neither holds nor the keys of backups.
status require_upgraded_nodes(const agent_client& agents);
/// Returns the newest hold that any node has reported.
node_hold newest_hold(const agent_client& agents);

/// Holds the work of a cluster into which `content` is restored. Only marks the cluster as a copy
/// if its programs have no such work, unless `has_stored_work` says that the backup has some.
status hold_work(agent_client& agents, const manifest& content, bool has_stored_work);
/// Ends the hold of a restore. Returns the work that was held, which is empty without a hold.
result<std::string> resume_work(agent_client& agents);
/// Connects to the cluster for resume_work(). `attempt_id` is a random number. Fails if the
/// cluster has never been restored.
result<std::string> resume_cluster(const transport& nodes, std::uint64_t attempt_id);

/// Holds the work for a freeze, and waits until the singletons have ended.
status freeze_work(agent_client& agents);
/// Extends the time limits, and undoes freeze_work(). Call once the partitions execute requests.
status unfreeze_work(agent_client& agents);

}  // namespace understudy::backup
