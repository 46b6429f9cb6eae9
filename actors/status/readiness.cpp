#include "actors/status/readiness.hpp"

#include "actors/status/cluster_health.hpp"
#include "actors/status/partition_status.hpp"
#include "runtime/service/import_records.hpp"

#include <algorithm>

namespace understudy {

namespace {

constexpr std::chrono::seconds metadata_election_wait{15};

bool hears_majority(const node_snapshot& view, const assignment& row) {
  const auto heard = std::ranges::count_if(row.replicas, [&](node_id each) {
    const auto found = std::ranges::find(view.peers, each, &node_status::node);
    return each == view.node || (found != view.peers.end() && found->state == node_state::alive);
  });
  return 2 * heard > std::ssize(row.replicas);
}

/// Returns the reason why the node cannot pass requests to the replicas `row` of the group `name`.
/// `local` is the status of the node's proxy or moving replica, or null.
std::string forwarding_unready_reason(const node_snapshot& view, const std::string& name,
                                      const assignment& row, const frame* local) {
  if (local != nullptr) {
    opened_frame opened{*local};
    const auto status = opened.body<message::ServiceStatus>();
    auto reason = replica_unready_reason(name, status);
    if (reason.empty() || status.getRole() == message::Role::REJECTING ||
        (status.getRole() == message::Role::PROXY && status.getReason().size() > 0) ||
        status.getReason() == unfinished_restore_reason)
      return reason;
  }
  return hears_majority(view, row) ? "" : name + ": no majority of the replicas is reachable";
}

std::string partition_unready_reason(const node_snapshot& view, const reported_service& service,
                                     std::uint32_t partition) {
  const auto name = group_name(service.name, {partition, service.partitions});
  const frame* local = nullptr;
  if (const auto it = view.services.find(service.name);
      it != view.services.end() && it->second.contains(partition))
    local = &it->second.at(partition);
  const auto* row = view.cluster->find_assignment(service.name, partition);
  if (view.cluster->is_provisional && row && row->replicas.size() < view.cluster->nodes.size())
    return name + ": the metadata group has not committed the first cluster view yet";
  if (row != nullptr && !is_settled_replica(*row, view.node))
    return forwarding_unready_reason(view, name, *row, local);
  if (local == nullptr) return name + ": the local replica does not respond";
  opened_frame opened{*local};
  return replica_unready_reason(name, opened.body<message::ServiceStatus>());
}

}  // namespace

std::string node_unready_reason(const node_snapshot& view,
                                const std::vector<reported_service>& services) {
  for (const auto& service : services) {
    // Waiting for a quorum of this service would stop the upgrade that adds or removes the service.
    if (view.cluster->is_missing_somewhere(service.name)) continue;
    for (std::uint32_t i = 0; i < service.partitions; ++i)
      if (auto reason = partition_unready_reason(view, service, i); !reason.empty()) return reason;
  }
  return {};
}

std::string metadata_unready_reason(const node_snapshot& view, const timing& timeouts) {
  const auto* row = view.cluster->find_assignment(metadata_group_name, 0);
  if (row == nullptr || !is_settled_replica(*row, view.node)) return {};
  // Right after its start, the node has not heard the other replicas yet.
  if (view.uptime >= timeouts.heartbeat_timeout && !hears_majority(view, *row)) return {};
  bool has_leader = false;
  if (view.metadata) {
    opened_frame opened{*view.metadata};
    const auto status = opened.body<message::ServiceStatus>();
    if (status.getCaughtUp() && status.getRole() != message::Role::RECOVERING) return {};
    has_leader = status.getLeader().size() > 0;
  }
  if (!has_leader && view.uptime >= metadata_election_wait) return {};
  return "the local replica of the metadata group has not caught up yet";
}

bool lacks_metadata_majority(const node_snapshot& view) {
  const auto* row = view.cluster->find_assignment(metadata_group_name, 0);
  return row != nullptr && !hears_majority(view, *row);
}

}  // namespace understudy
