#include "actors/status/readiness.hpp"

#include "actors/status/cluster_health.hpp"
#include "actors/status/partition_status.hpp"
#include "runtime/cluster/node_settings.hpp"
#include "runtime/mutants.hpp"
#include "runtime/service/import_records.hpp"
#include "runtime/users/user_table.hpp"

#include <algorithm>
#include <utility>

namespace understudy {

namespace {

constexpr std::chrono::seconds metadata_election_wait{15};
constexpr std::chrono::seconds metadata_commit_wait{5};

/// Returns false if the frames of `speaker` may not arrive at `listener`. This node learns the
/// state of a link from either end, so the answer is false too if it hears neither.
bool is_heard_by(const node_snapshot& view, node_id listener, node_id speaker) {
  const auto is_deaf = [&](node_id x, node_id y) {
    const auto found = view.deaf_to.find(y);
    return found != view.deaf_to.end() && std::ranges::count(found->second, x) > 0;
  };
  return !is_deaf(listener, speaker) &&
         !(is_deaf(view.node, listener) && is_deaf(view.node, speaker));
}

bool are_linked(const node_snapshot& view, node_id x, node_id y) {
  return is_heard_by(view, x, y) && is_heard_by(view, y, x);
}

/// Returns true if `peer` runs, and is linked to this node.
bool reaches(const node_snapshot& view, node_id peer) {
  const auto found = std::ranges::find(view.peers, peer, &node_status::node);
  return found != view.peers.end() && found->state == node_state::alive &&
         are_linked(view, view.node, peer);
}

bool hears_majority(const node_snapshot& view, const assignment& row) {
  const auto heard = std::ranges::count_if(
      row.replicas, [&](node_id each) { return each == view.node || reaches(view, each); });
  return 2 * heard > std::ssize(row.replicas);
}

/// Returns true if a link is cut, but the node reaches `executor`, which reaches a majority of
/// `row`.
bool reaches_majority_through(const node_snapshot& view, const assignment& row, node_id executor) {
  const auto linked = std::ranges::count_if(row.replicas, [&](node_id each) {
    return view.deaf_to.contains(each) && are_linked(view, executor, each);
  });
  return reaches(view, executor) && 2 * linked > std::ssize(row.replicas);
}

/// Returns the reason why the node cannot pass requests to the replicas `row` of the group `name`.
/// `local` is the status of the node's proxy or moving replica, or null.
std::string forwarding_unready_reason(const node_snapshot& view, const std::string& name,
                                      const assignment& row, const frame* local) {
  if (local != nullptr) {
    opened_frame opened{*local};
    const auto status = opened.body<message::ServiceStatus>();
    auto reason = replica_unready_reason(name, status);
    const bool lacks_leader = status.getRole() == message::Role::JOINING &&
                              status.getLeader().size() == 0 && !status.getElecting();
    if (reason.empty() || status.getRole() == message::Role::REJECTING ||
        status.getCannotCommit() || lacks_leader ||
        (status.getRole() == message::Role::PROXY && status.getReason().size() > 0) ||
        is_marker_reason(status.getReason().cStr()))
      return reason;
    const auto executor = node_id_of(status.getLeader().cStr());
    const bool needs_quorum = std::ranges::count(view.without_quorum, status.getName().cStr()) == 0;
    if (needs_quorum ? reaches_majority_through(view, row, executor) : reaches(view, executor))
      return {};
  }
  return hears_majority(view, row) ? "" : name + ": no majority of the replicas is reachable";
}

/// Returns true if no quorum of `row` depends on the local replica, whose status is `local` or
/// null.
///
/// The assignment alone does not tell. A Raft replica that a move removes votes until the end of
/// the move, and a replica that a move adds votes before the end. If such a replica loses its disk,
/// it does not even know that it is a voter, until the leader says so. Only a move that began after
/// the start of the node cannot have made a voter that this node has forgotten.
bool is_dispensable(const node_snapshot& view, const assignment& row, const frame* local) {
  if (is_settled_replica(row, view.node)) return false;
  if (!row.involves(view.node) || mutant(bug::moving_voter_always_ready)) return true;
  const bool is_new = row.since(view.node) > view.first_view_version &&
                      (std::ranges::count(row.joining, view.node) > 0) != row.is_reversal;
  if (local == nullptr) return is_new;
  opened_frame opened{*local};
  const auto status = opened.body<message::ServiceStatus>();
  switch (status.getRole()) {
    case message::Role::RETIRING: return true;
    case message::Role::JOINING: return is_new || status.getCaughtUp();
    default:
      return is_new && !status.getCaughtUp() && status.getRole() != message::Role::FOLLOWER &&
             (status.getRole() != message::Role::RECOVERING || status.getLeader().size() == 0);
  }
}

/// Returns true if the writes of a multi-writer partition need a majority that the node does not
/// hear. Unlike a Raft leader, a leader of leader-leader replication does not step down then.
bool lacks_write_quorum(const node_snapshot& view, const assignment& row, const frame& local) {
  opened_frame opened{local};
  const auto status = opened.body<message::ServiceStatus>();
  const auto group = view.cluster->placements.find(std::string{status.getName()});
  return group != view.cluster->placements.end() &&
         group->second.kind == group_kind::multi_writer && status.getAcknowledge() != "async" &&
         !status.hasReason() && !hears_majority(view, row) &&
         !reaches_majority_through(view, row, node_id_of(status.getLeader().cStr()));
}

/// Returns the reason why a cut link stops this node's requests to `service`, or an empty string.
/// The replicas do not notice a link that fails only in the direction away from them.
std::string cut_link_reason(const node_snapshot& view, const service_layout& service) {
  const auto replicas = view.services.find(service.name);
  if (replicas == view.services.end() || service.has_holder()) return {};
  for (const auto& [partition, local] : replicas->second) {
    opened_frame opened{local};
    const std::string executor = opened.body<message::ServiceStatus>().getLeader();
    const auto* row = view.cluster->find_assignment(service.name, partition);
    if (executor.empty() || row == nullptr) continue;
    const bool lacks_quorum =
        service.type != service_layout::kind::leader_follower &&
        !service.is_linked_to_quorum(node_id_of(executor), row->replicas,
                                     std::bind_front(is_heard_by, std::cref(view)));
    if (lacks_quorum || !are_linked(view, node_id_of(executor), view.node))
      return group_name(service.name, {partition, service.partitions}) + ": " + executor +
             " has no link to " + (lacks_quorum ? "enough replicas" : "this node") +
             "; check the network";
  }
  return {};
}

/// Returns the reason why the node waits for the lease group `name`, or an empty string. A granter
/// waits until it has loaded its last grant and the view, so that a rolling restart keeps the
/// majority. It does not matter who holds the lease, because the node serves everything else
/// without a holder.
std::string lease_unready_reason(const node_snapshot& view, const std::string& name,
                                 const assignment& row, const frame* local) {
  if (!is_settled_replica(row, view.node)) return {};
  if (local == nullptr) return name + ": the local replica does not respond";
  opened_frame opened{*local};
  const auto status = opened.body<message::ServiceStatus>();
  const bool is_starting =
      status.getRole() == message::Role::OPENING || view.cluster->is_provisional;
  return is_starting ? replica_unready_reason(name, status) : "";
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
  if (row != nullptr && view.cluster->placements.at(service.name).kind == group_kind::lease)
    return lease_unready_reason(view, name, *row, local);
  if (row != nullptr && local != nullptr && lacks_write_quorum(view, *row, *local))
    return forwarding_unready_reason(view, name, *row, nullptr);
  if (row != nullptr && is_dispensable(view, *row, local))
    return forwarding_unready_reason(view, name, *row, local);
  if (local == nullptr) return name + ": the local replica does not respond";
  opened_frame opened{*local};
  const auto status = opened.body<message::ServiceStatus>();
  if (status.getElecting() && status.getCaughtUp() && !status.hasReason() && row &&
      hears_majority(view, *row))
    return {};
  return replica_unready_reason(name, status);
}

/// Returns true if an active node lacks `service`, or a draining node that `partition` needs. A new
/// group begins only once all its replicas run. A node that is still retiring from an earlier move
/// does not count, because without the service it never ends its hand-over.
bool awaits_upgrade(const cluster_view& view, const std::string& service, std::uint32_t partition) {
  if (view.is_missing_somewhere(service)) return true;
  const auto* row = view.find_assignment(service, partition);
  return row != nullptr && std::ranges::any_of(view.nodes, [&](const peer& node) {
           return std::ranges::count(node.missing_groups, service) > 0 &&
                  (row->has_replica(node.id) || std::ranges::count(row->previous, node.id) > 0);
         });
}

}  // namespace

std::string unserved_reason(const node_snapshot& view,
                            const std::vector<reported_service>& services) {
  if (view.unserved.empty()) return {};
  for (const auto& service : services)
    for (std::uint32_t i = 0; i < service.partitions; ++i) {
      const auto group = group_name(service.name, {i, service.partitions});
      if (std::ranges::count(view.unserved, group) > 0 &&
          !awaits_upgrade(*view.cluster, service.name, i))
        return group + ": the writes through this node get no response";
    }
  return {};
}

std::string node_unready_reason(const node_snapshot& view,
                                const std::vector<reported_service>& services) {
  for (const auto& service : services)
    for (std::uint32_t i = 0; i < service.partitions; ++i) {
      auto reason = partition_unready_reason(view, service, i);
      // Waiting for this partition would stop the upgrade that adds or removes the service.
      if (!reason.empty() && !awaits_upgrade(*view.cluster, service.name, i)) return reason;
    }
  return {};
}

std::string metadata_unready_reason(const node_snapshot& view, const timing& timeouts) {
  const auto* row = view.cluster->find_assignment(metadata_group_name, 0);
  if (row == nullptr || is_dispensable(view, *row, view.metadata ? &*view.metadata : nullptr))
    return {};
  // Right after its start, the node has not heard the other replicas yet.
  if (view.uptime >= timeouts.heartbeat_timeout && !hears_majority(view, *row)) return {};
  bool has_leader = false;
  if (view.metadata) {
    opened_frame opened{*view.metadata};
    const auto status = opened.body<message::ServiceStatus>();
    if (status.getCaughtUp() && status.getRole() != message::Role::RECOVERING) return {};
    if (status.getCannotCommit() && view.uptime >= metadata_commit_wait) return {};
    has_leader = status.getLeader().size() > 0;
  }
  if (!has_leader && view.uptime >= metadata_election_wait) return {};
  return "the local replica of the metadata group has not caught up yet";
}

std::string metadata_problem(const node_snapshot& view) {
  const auto* row = view.cluster->find_assignment(metadata_group_name, 0);
  if (row == nullptr) return {};
  if (!hears_majority(view, *row)) return "the metadata group has no majority";
  if (!view.metadata || !row->involves(view.node)) return {};
  opened_frame opened{*view.metadata};
  const auto status = opened.body<message::ServiceStatus>();
  if (status.getCannotCommit()) return "the metadata group cannot commit";
  const bool has_lost_vote =
      status.getRole() == message::Role::RECOVERING || status.getRole() == message::Role::BOOTSTRAP;
  return status.getLeader().size() > 0 || (status.getElecting() && !has_lost_vote)
             ? ""
             : "the metadata group has no leader";
}

std::string lease_warning(const node_snapshot& view) {
  for (const auto& [name, replicas] : view.services) {
    const auto group = view.cluster->placements.find(name);
    if (group == view.cluster->placements.end() || group->second.kind != group_kind::lease)
      continue;
    for (const auto& [partition, local] : replicas)
      if (opened_frame opened{local}; opened.body<message::ServiceStatus>().getIncomplete())
        return "this node does not grant the lease of " + name + " yet";
  }
  return {};
}

std::string unready_reason(const node_context& node, const node_snapshot& view,
                           const std::vector<reported_service>& services) {
  auto reason = node_unready_reason(view, services);
  if (reason.empty()) reason = metadata_unready_reason(view, node.timing);
  if (!view.deaf_to.empty() && node.settings)
    for (const auto layout = layout_of(node.settings->started());
         const auto& each : layout.services)
      if (reason.empty()) reason = cut_link_reason(view, each);
  if (reason.empty()) reason = unserved_reason(view, services);
  if (const auto users = node.current_users(); reason.empty() && users && users->is_pending())
    reason = users_pending_text;
  for (const auto& each : node.notices->all(node.ports.clock->now()))
    if (reason.empty() && each.makes_unready) reason = each.reason;
  return reason;
}

}  // namespace understudy
