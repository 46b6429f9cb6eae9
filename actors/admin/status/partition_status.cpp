// A node may store many partitions of a service, and each replica reports a ServiceStatus of its
// own. fill_partitioned() sums them up in one ServiceStatus for the whole service.

#include "actors/admin/status/partition_status.hpp"

#include <algorithm>
#include <map>

namespace understudy {

namespace {

using service_status = message::ServiceStatus;

/// The replication progress of one follower, aggregated over the partitions that this node leads.
struct follower_summary {
  std::uint64_t match = 0;
  std::uint64_t lag_entries = 0;
  std::uint64_t lag_ms = 0;
  std::uint32_t snapshot_percent = 0;
  bool in_sync = true;
  bool recovering = false;

  void add_to_summary(service_status::Replica::Reader status) {
    match += status.getMatchIndex();
    lag_entries += status.getLagEntries();
    lag_ms = std::max(lag_ms, status.getLagMillis());
    snapshot_percent = std::max(snapshot_percent, status.getSnapshotPercent());
    in_sync = in_sync && status.getInSync();
    recovering = recovering || status.getRecovering();
  }
};

/// Adds one local replica to the summary of its service.
void add_to_summary(service_status::Builder summary, service_status::Reader status,
                    const std::string& node) {
  // Amounts add up over the partitions. Of the epochs and the ages, the greatest counts.
  summary.setEpoch(std::max(summary.getEpoch(), status.getEpoch()));
  summary.setCommitIndex(summary.getCommitIndex() + status.getCommitIndex());
  summary.setAppliedIndex(summary.getAppliedIndex() + status.getAppliedIndex());
  summary.setLastIndex(summary.getLastIndex() + status.getLastIndex());
  summary.setRecords(summary.getRecords() + status.getRecords());
  summary.setLogBytes(summary.getLogBytes() + status.getLogBytes());
  summary.setIdempotencyBytes(summary.getIdempotencyBytes() + status.getIdempotencyBytes());
  summary.setIdempotencyOldestMillis(
      std::max(summary.getIdempotencyOldestMillis(), status.getIdempotencyOldestMillis()));
  summary.setLostWrites(summary.getLostWrites() + status.getLostWrites());
  summary.setLostWritesUnacknowledged(summary.getLostWritesUnacknowledged() +
                                      status.getLostWritesUnacknowledged());
  summary.setLostWritesDropped(summary.getLostWritesDropped() + status.getLostWritesDropped());

  // A good property must hold for all partitions, whereas one partition suffices for a problem.
  summary.setMembersCommitted(summary.getMembersCommitted() && status.getMembersCommitted());
  summary.setCaughtUp(summary.getCaughtUp() && status.getCaughtUp());
  summary.setOutdated(summary.getOutdated() || status.getOutdated());
  summary.setCannotCommit(summary.getCannotCommit() || status.getCannotCommit());
  summary.setQuorumLost(summary.getQuorumLost() || status.getQuorumLost());
  summary.setDiskFull(summary.getDiskFull() || status.getDiskFull());
  summary.setPeerDisksFull(summary.getPeerDisksFull() || status.getPeerDisksFull());

  if (is_led_by(status, node)) summary.setLeaderPartitions(summary.getLeaderPartitions() + 1);
  if (status.getLeader().size() == 0)
    summary.setLeaderlessPartitions(summary.getLeaderlessPartitions() + 1);
  // The first reason stands for all.
  if (!summary.hasReason() && status.getReason().size() > 0) summary.setReason(status.getReason());
}

/// Copies the fields that the summary takes from the first replica alone.
void copy_common_fields(service_status::Builder summary, service_status::Reader status) {
  summary.setAcknowledge(status.getAcknowledge());
  summary.setDurability(status.getDurability());
  summary.setSyncIntervalMillis(status.getSyncIntervalMillis());
  summary.setMembers(status.getMembers());
}

void fill_followers(service_status::Builder out,
                    const std::map<std::string, follower_summary>& followers) {
  auto list = out.initReplicas(static_cast<unsigned>(followers.size()));
  unsigned index = 0;
  for (const auto& [node, summary] : followers) {
    auto entry = list[index];
    ++index;
    entry.setNode(node);
    entry.setMatchIndex(summary.match);
    entry.setLagEntries(summary.lag_entries);
    entry.setLagMillis(summary.lag_ms);
    entry.setSnapshotPercent(summary.snapshot_percent);
    entry.setInSync(summary.in_sync);
    entry.setRecovering(summary.recovering);
  }
}

}  // namespace

bool is_led_by(service_status::Reader status, const std::string& node) {
  return !node.empty() && status.getLeader() == node;
}

bool stores_partition(const node_snapshot& snapshot, const std::string& service,
                      std::uint32_t partition) {
  // A service without assignments runs on all nodes.
  const auto* row = snapshot.cluster->find_assignment(service, partition);
  return row == nullptr || row->involves(snapshot.node);
}

void fill_partitioned(service_status::Builder out, const reported_service& service,
                      const node_snapshot& snapshot, const std::string& node, bool per_partition) {
  const auto found = snapshot.services.find(service.name);
  const replica_statuses none;
  const auto& statuses = found == snapshot.services.end() ? none : found->second;

  // Start with the summary of no replicas.
  out.setName(service.name);
  out.setRole(message::Role::PARTITIONED);
  out.setPartitions(service.partitions);
  out.setMembersCommitted(true);

  // Count the stored partitions. One whose replica has not replied is taken for leaderless.
  for (std::uint32_t i = 0; i < service.partitions; ++i) {
    if (!stores_partition(snapshot, service.name, i)) continue;
    out.setStoredPartitions(out.getStoredPartitions() + 1);
    if (!statuses.contains(i)) out.setLeaderlessPartitions(out.getLeaderlessPartitions() + 1);
  }
  out.setCaughtUp(out.getLeaderlessPartitions() == 0);

  // Add the replicas that have replied. A proxy is listed, but stores nothing to sum up.
  std::map<std::string, follower_summary> followers;
  auto list = per_partition ? out.initPerPartition(static_cast<unsigned>(statuses.size()))
                            : capnp::List<service_status>::Builder{};
  unsigned index = 0;
  for (const auto& [partition, status_frame] : statuses) {
    opened_frame opened{status_frame};
    auto status = opened.body<service_status>();
    if (per_partition) {
      list.setWithCaveats(index, status);
      fill_defaults(list[index]);
      ++index;
    }
    if (status.getRole() == message::Role::PROXY) continue;
    if (!out.hasAcknowledge()) copy_common_fields(out, status);
    add_to_summary(out, status, node);
    for (auto follower : status.getReplicas())
      followers[follower.getNode()].add_to_summary(follower);
  }

  fill_followers(out, followers);
  fill_defaults(out);
}

void fill_defaults(service_status::Builder out) {
  if (!out.hasLeader()) out.setLeader("");
  if (!out.hasReplicas()) out.initReplicas(0);
  if (!out.hasMembers()) out.initMembers(0);
}

}  // namespace understudy
