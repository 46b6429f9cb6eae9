// find_unreadiness() checks the node as a whole, and then calls check_partition() for the report of
// each local replica. A partition asks two questions:
// - Does a quorum wait for this replica to catch up? See the section "Votes".
// - Would a request from this node succeed? It must be accepted, reach the *executor*, which is the
//   replica that runs it, and from there reach a quorum. See the section "Links".

#include "actors/admin/status/readiness.hpp"

#include "actors/admin/status/cluster_health.hpp"
#include "actors/replication/replica/leader_tracker.hpp"
#include "actors/replication/replica/reporting.hpp"
#include "runtime/node/settings/node_settings.hpp"
#include "runtime/node/settings/user_directory.hpp"

#include <algorithm>

namespace understudy {

namespace {

/// What the node's replica or proxy of one partition has reported.
struct local_report {
  replica_condition condition = {};
  std::string executor = {};
  std::string reason = "the local replica does not respond";
};

local_report read_local_report(const frame& reported) {
  opened_frame opened{reported};
  const auto status = opened.body<message::ServiceStatus>();
  local_report report{read_condition(status), status.getLeader(),
                      status.hasObstacle() ? status.getObstacle() : status.getReason()};
  // The reason appears in the response of /readyz, so it must not be empty.
  if (report.reason.empty())
    report.reason = report.condition.cause == condition_cause::NO_LEADER
                        ? "no leader is known"
                        : "this replica is " + std::string{role_name(status.getRole())};
  return report;
}

// -- Votes

/// Returns true if the local replica has not caught up, although a quorum may need its vote. In a
/// rolling restart, the next node must not stop before this has ended.
///
/// During a move, the assignment does not tell whether the replica votes: a Raft replica that is
/// being removed votes until the end of the move, and one that is being added votes before the end.
/// The replica usually knows. But if it has lost its disk, it has forgotten that it is a voter,
/// until the leader says so. In doubt, it therefore counts as one.
bool delays_quorum(const node_snapshot& snapshot, const assignment* row, vote_state vote) {
  if (vote == vote_state::CURRENT || vote == vote_state::ABSTAINS) return false;

  // Without a move, the assignment decides.
  if (row == nullptr || is_settled_replica(*row, snapshot.node)) return true;
  if (!row->involves(snapshot.node)) return false;

  // During a move, the replica's own word decides, if it has one.
  if (vote != vote_state::UNKNOWN) return vote != vote_state::NONE;

  // It does not know. It is certainly no forgotten voter only if the move adds it, and began after
  // this node's start. A reversal undoes a move, so it removes the nodes in `joining`.
  const bool is_added = (std::ranges::count(row->joining, snapshot.node) > 0) != row->is_reversal;
  return !is_added || row->since(snapshot.node) <= snapshot.first_view_version;
}

// -- Links

bool is_running(const node_snapshot& snapshot, node_id node) {
  const auto found = std::ranges::find(snapshot.peers, node, &node_status::node);
  return node == snapshot.node ||
         (found != snapshot.peers.end() && found->state == node_state::alive);
}

/// Returns false if the frames of `speaker` may not arrive at `listener`. This node learns of a cut
/// link between two other nodes from one of them. If it hears neither, it cannot know, and assumes
/// the worst.
bool is_heard_by(const node_snapshot& snapshot, node_id listener, node_id speaker) {
  // Without a cut link, all running nodes hear each other.
  if (snapshot.deaf_to.empty())
    return is_running(snapshot, listener) && is_running(snapshot, speaker);
  const auto deaf = snapshot.deaf_to.find(speaker);
  return deaf != snapshot.deaf_to.end() && std::ranges::count(deaf->second, listener) == 0 &&
         (is_running(snapshot, listener) || is_running(snapshot, speaker));
}

/// Returns true if this node and `peer` hear each other.
bool is_linked_to(const node_snapshot& snapshot, node_id peer) {
  return is_running(snapshot, peer) && is_heard_by(snapshot, snapshot.node, peer) &&
         is_heard_by(snapshot, peer, snapshot.node);
}

/// Returns true if the node is linked to `needed` replicas of `row`, or with 0 to a majority.
bool reaches_replicas(const node_snapshot& snapshot, const assignment& row,
                      std::size_t needed = 0) {
  const std::size_t linked =
      std::ranges::count_if(row.replicas, std::bind_front(is_linked_to, std::cref(snapshot)));
  return linked >= (needed > 0 ? needed : row.replicas.size() / 2 + 1);
}

/// Returns which link the node's requests lack, or nullopt.
///
/// The replica's own report is not enough. A Raft leader steps down without its quorum, but a
/// replica with several writers keeps accepting requests. It does not even notice a link that fails
/// only in the direction away from it.
std::optional<std::string> find_missing_link(const node_snapshot& snapshot, const assignment& row,
                                             const local_report& local) {
  // Without a running executor, the node must reach enough replicas for a new one to emerge.
  const auto executor = node_id_of(local.executor);
  if (local.executor.empty() || !is_running(snapshot, executor)) {
    if (reaches_replicas(snapshot, row, local.condition.write_quorum)) return std::nullopt;
    return "no majority of the replicas is reachable";
  }

  // A request travels from this node to the executor, and from there to a quorum.
  if (!is_linked_to(snapshot, executor))
    return local.executor + " has no link to this node; check the network";
  if (local.condition.write_quorum == 0) return std::nullopt;
  const auto hears = std::bind_front(is_heard_by, std::cref(snapshot));
  const auto can_store = [](node_id) { return true; };
  if (is_linked_to_quorum(executor, local.condition, row.replicas, hears, can_store))
    return std::nullopt;
  return local.executor + " has no link to enough replicas; check the network";
}

// -- The rules

/// Returns the first rule that the node breaks for one partition, or nullopt.
std::optional<unreadiness> check_partition(const node_snapshot& snapshot,
                                           const reported_service& service, std::uint32_t partition,
                                           const local_report& local) {
  const auto group = [&] { return group_name(service.name, {partition, service.partitions}); };
  const auto breaks = [&](readiness_rule rule, const std::string& reason) {
    return unreadiness{rule, group() + ": " + reason, service.name, partition, local.condition};
  };

  const auto* row = snapshot.cluster->find_assignment(service.name, partition);
  if (delays_quorum(snapshot, row, local.condition.vote))
    return breaks(readiness_rule::votes_current, local.reason);

  // The node serves everything else while a singleton or a virtual address has no holder.
  if (row != nullptr && snapshot.cluster->placements.at(service.name).is_lease())
    return std::nullopt;

  // The remaining rules follow a request: it is accepted, reaches a quorum, and gets a response.
  if (local.condition.service == service_state::REFUSES)
    return breaks(readiness_rule::accepts, local.reason);
  if (const auto link = row ? find_missing_link(snapshot, *row, local) : std::nullopt)
    return breaks(readiness_rule::reaches_quorum, *link);
  if (!snapshot.unserved.empty() && std::ranges::binary_search(snapshot.unserved, group()))
    return breaks(readiness_rule::gets_responses, "the writes through this node get no response");
  return std::nullopt;
}

/// Returns true if `partition` cannot start until a rolling upgrade has reached further nodes.
///
/// An upgrade may add a service, whose partitions begin only once all their replicas run. That is
/// not yet the case while an active node lacks the service, or a draining node that has a replica.
/// A node that is only retiring from an earlier move is ignored, because without the service it
/// would never finish.
bool awaits_upgrade(const cluster_view& view, const std::string& service, std::uint32_t partition) {
  if (view.is_missing_somewhere(service)) return true;
  const auto* row = view.find_assignment(service, partition);
  return row != nullptr && std::ranges::any_of(view.nodes, [&](const peer& node) {
           return std::ranges::count(node.missing_groups, service) > 0 &&
                  (row->has_replica(node.id) || std::ranges::count(row->previous, node.id) > 0);
         });
}

/// Returns the services that the node must serve. The cluster never gets the new services of a
/// refused file, and only one node is to stay unready for that file.
std::vector<reported_service> expected_services(const node_context& node,
                                                const node_snapshot& snapshot,
                                                std::vector<reported_service> services) {
  if (node.access.settings && node.access.settings->step != file_action::none)
    std::erase_if(services, [&](const reported_service& each) {
      return !snapshot.cluster->placements.contains(each.name);
    });
  return services;
}

replica_condition metadata_condition(const node_snapshot& snapshot) {
  return snapshot.metadata ? read_local_report(*snapshot.metadata).condition : replica_condition{};
}

}  // namespace

std::optional<unreadiness> find_unready_partition(const node_snapshot& snapshot,
                                                  const std::vector<reported_service>& services) {
  for (const auto& service : services) {
    const auto reports = snapshot.services.find(service.name);
    for (std::uint32_t i = 0; i < service.partitions; ++i) {
      const bool has_report = reports != snapshot.services.end() && reports->second.contains(i);
      auto found =
          check_partition(snapshot, service, i,
                          has_report ? read_local_report(reports->second.at(i)) : local_report{});
      // A rolling upgrade waits until each node is ready. If this partition in turn waits for the
      // upgrade, it must not make the node unready, or neither would ever go on.
      if (found && !awaits_upgrade(*snapshot.cluster, service.name, i)) return found;
    }
  }
  return std::nullopt;
}

bool awaits_metadata(const node_snapshot& snapshot, const timing& timeouts) {
  const auto* row = snapshot.cluster->find_assignment(metadata_group_name, 0);
  const auto local = metadata_condition(snapshot);
  if (row == nullptr || !delays_quorum(snapshot, row, local.vote)) return false;
  // Do not wait if no majority is reachable. Right after its start, though, the node has simply not
  // heard the other replicas yet.
  if (snapshot.uptime >= timeouts.heartbeat_timeout && !reaches_replicas(snapshot, *row))
    return false;

  // Wait while a leader may still be elected, or exists and can bring the replica up to date.
  return snapshot.uptime < election_grace(timeouts) || local.service == service_state::FORWARDS ||
         local.service == service_state::WAITS;
}

bool delays_any_quorum(const node_snapshot& snapshot, const timing& timeouts) {
  const auto& view = *snapshot.cluster;
  for (const auto& [service, reports] : snapshot.services)
    for (const auto& [partition, report] : reports) {
      // A service that only this node's file has may never be placed.
      const auto* row = view.find_assignment(service, partition);
      if (row == nullptr || awaits_upgrade(view, service, partition)) continue;
      if (delays_quorum(snapshot, row, read_local_report(report).condition.vote)) return true;
    }
  return awaits_metadata(snapshot, timeouts);
}

std::optional<unreadiness> find_unreadiness(const node_context& node, const node_snapshot& snapshot,
                                            const std::vector<reported_service>& services) {
  // The node as a whole must work.
  if (node.departure->has_begun())
    return unreadiness{readiness_rule::node_works, "the node is about to stop"};
  for (const auto& each : node.notices->all(node.ports.clock->now()))
    if (each.makes_unready)
      return unreadiness{readiness_rule::node_works, each.reason + "; " + each.next_step};

  // So must each of its replicas, including that of the metadata group.
  if (auto found = find_unready_partition(snapshot, expected_services(node, snapshot, services)))
    return found;
  if (awaits_metadata(snapshot, node.timing))
    return unreadiness{readiness_rule::votes_current,
                       "the local replica of the metadata group has not caught up yet",
                       std::string{metadata_group_name}, 0, metadata_condition(snapshot)};

  if (node.access.settings && node.access.settings->is_recording_start)
    return unreadiness{readiness_rule::node_works, "the node has not finished its start yet"};

  // Without the cluster's users, the node cannot authorize a client.
  if (const auto users = node.access.users->current(); users && users->is_pending())
    return unreadiness{readiness_rule::node_works, std::string{users_pending_text}};
  return std::nullopt;
}

std::string unready_reason(const node_context& node, const node_snapshot& snapshot,
                           const std::vector<reported_service>& services) {
  const auto found = find_unreadiness(node, snapshot, services);
  return found ? found->reason : "";
}

std::optional<std::string> metadata_problem(const node_snapshot& snapshot) {
  const auto* row = snapshot.cluster->find_assignment(metadata_group_name, 0);
  if (row == nullptr) return std::nullopt;
  if (!reaches_replicas(snapshot, *row)) return "the metadata group has no majority";

  // The links suffice, so ask the local replica, if the node has one.
  const auto local = metadata_condition(snapshot);
  if (local.cause == condition_cause::CANNOT_COMMIT || local.cause == condition_cause::QUORUM_LOST)
    return "the metadata group cannot commit";
  const bool lacks_leader =
      local.service == service_state::REFUSES ||
      (local.service == service_state::WAITS && local.vote == vote_state::LOST);
  if (lacks_leader && row->involves(snapshot.node)) return "the metadata group has no leader";
  return std::nullopt;
}

std::optional<std::string> lease_warning(const node_snapshot& snapshot) {
  if (!is_elastic(*snapshot.cluster)) return std::nullopt;
  for (const auto& [name, replicas] : snapshot.services) {
    // A lease group has one partition, and its granter abstains until it knows the holder.
    if (replicas.size() != 1) continue;
    if (read_local_report(replicas.begin()->second).condition.vote == vote_state::ABSTAINS)
      return "this node does not grant the lease of " + name + " yet";
  }
  return {};
}

}  // namespace understudy
