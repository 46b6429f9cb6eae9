#include "actors/admin/status/cluster_health.hpp"

#include "actors/admin/status/partition_assessor.hpp"
#include "actors/cluster/metadata/recovery_plan.hpp"
#include "actors/failover/active_passive/addresses/address_follows_leader.hpp"
#include "runtime/config_file/failure_domains.hpp"
#include "runtime/core/transport/tls_credentials.hpp"
#include "runtime/node/findings/finding_code.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <set>
#include <utility>

namespace understudy {

namespace {

/// Returns how many of `voters` replicas form a quorum of the kind `level`.
std::size_t size_of(service_layout::quorum level, std::size_t voters) {
  using enum service_layout::quorum;
  if (level == one) return 1;
  return level == majority ? voters / 2 + 1 : voters;
}

/// Returns the replicas that a write with the service's default level needs. With leader-leader,
/// the level `all` waits only for the reachable nodes, and so counts as a majority.
service_layout::quorum default_write_quorum(const service_config& service) {
  using enum service_layout::quorum;
  if (service.acknowledge == acknowledgement::async) return one;
  const bool needs_all =
      service.acknowledge == acknowledgement::all && has_coordinator(service.replication);
  return needs_all ? all : majority;
}

service_layout::quorum default_read_quorum(const service_config& service) {
  using enum service_layout::quorum;
  using reads = read_policy::kind;
  // Without a read policy of its own, a service reads at the level at which it writes.
  const bool reads_locally =
      service.reads.mode == reads::local ||
      (service.reads.mode == reads::configured && service.acknowledge == acknowledgement::async);
  if (has_independent_replicas(service.replication) || reads_locally) return one;
  return service.reads.mode == reads::all ? all : majority;
}

service_layout layout_of_service(const service_config& service) {
  service_layout layout{
      .name = service.name, .pattern = service.replication, .partitions = service.partitions};
  if (has_several_writers(service.replication))
    layout.needs = std::max(default_read_quorum(service), default_write_quorum(service));
  return layout;
}

/// Lists the nodes and decides the presence of each.
std::vector<node_health> assess_nodes(const cluster_layout& layout,
                                      const std::vector<node_observation>& observations) {
  std::vector<node_health> nodes;
  const auto add = [&](const std::string& name) {
    if (nodes.size() < assessed_nodes_max && !position_of(nodes, name)) nodes.push_back({name});
  };

  // The nodes that were asked come first, followed by the other nodes of the layout.
  for (const auto& each : observations)
    nodes.push_back(
        {.name = each.name,
         .presence = each.status ? node_presence::up : node_presence::unreachable,
         .status = each.status,
         .has_stalled_disk = each.status && has_notice(*each.status, finding_code::disk_stalled),
         .error = each.error,
         .is_foreign = each.is_foreign});
  for (const auto& name : layout.nodes) add(name);

  // A node without a report still runs if a reporting node receives its heartbeats.
  for (const auto& each : observations) {
    if (!each.status) continue;
    for (auto other : each.status->getNodes()) {
      // Learn further nodes only from a newer view. An older one may still list a removed node.
      if (each.status->getViewVersion() > layout.view->version) add(other.getName());
      const auto at = position_of(nodes, other.getName());
      if (!at || nodes[*at].status || other.getState() != "alive") continue;
      const bool was_asked = *at < observations.size();
      nodes[*at].presence = was_asked ? node_presence::silent : node_presence::up;
    }
  }
  return nodes;
}

/// Explains why nodes are absent, by the errors with which their peers have failed to dial them,
/// and by what the view says about them. Such an error replaces that of the query for the report,
/// because it concerns the links between the nodes themselves.
void explain_absences(const cluster_view& view, std::vector<node_health>& nodes) {
  // In reverse order, the error of the first reporter is written last, and stays.
  for (auto reporter = nodes.rbegin(); reporter != nodes.rend(); ++reporter)
    for (const auto other : reporter->status.value_or(message::NodeStatus::Reader{}).getNodes()) {
      const auto at = other.hasDialError() ? position_of(nodes, other.getName()) : std::nullopt;
      if (!at) continue;
      auto& dialed = nodes[*at];
      if (dialed.presence == node_presence::unreachable && !dialed.is_foreign)
        dialed.error = other.getDialError();
    }

  // Only a view that the cluster has agreed on can show that a node is no member.
  for (auto& node : nodes) {
    const auto* known = view.find(node_id_of(node.name));
    node.is_in_cluster = known != nullptr || view.generation() == 0 || view.nodes.empty();
    node.is_revoked = known != nullptr && view.is_revoked(*known);
    if (node.is_revoked) node.error = "its keys are revoked";
  }
}

/// Returns the reports about each partition of `service`.
std::vector<partition_reports> reports_about(const service_layout& service,
                                             const std::vector<node_health>& nodes) {
  std::vector<partition_reports> reports(service.partitions, partition_reports(nodes.size()));
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    if (!nodes[i].status) continue;
    for (auto summary : nodes[i].status->getServices()) {
      if (summary.getName() != service.name) continue;
      // The summary of a service with one partition is the report of that partition.
      if (service.partitions == 1) reports[0][i] = summary;
      for (auto each : summary.getPerPartition())
        if (each.getPartition() < service.partitions) reports[each.getPartition()][i] = each;
    }
  }
  return reports;
}

/// Assesses the metadata group, and finds the controller.
metadata_health assess_metadata(const cluster_layout& layout, const std::vector<node_health>& nodes,
                                const node_links& links) {
  metadata_health health;
  const auto* row = layout.view->find_assignment(metadata_group_name, 0);
  if (row == nullptr) return health;
  health.replicas = row->replicas.size();
  for (const auto& node : nodes) {
    if (node.presence == node_presence::unreachable && row->has_replica(node_id_of(node.name)))
      health.unreachable.push_back(node.name);
    // A node that names itself as the controller is believed over one that names another.
    const auto at = node.status ? position_of(nodes, node.status->getController()) : std::nullopt;
    if (!at || nodes[*at].presence == node_presence::unreachable) continue;
    if (health.controller.empty() || nodes[*at].name == node.name)
      health.controller = nodes[*at].name;
  }

  // The group is an ordinary Raft group with one partition, so the same rules apply.
  partition_reports reports;
  for (const auto& node : nodes)
    reports.push_back(node.status && node.status->hasMetadata()
                          ? std::optional{node.status->getMetadata()}
                          : std::nullopt);
  const service_layout group{std::string{metadata_group_name}};
  health.group = partition_assessor{layout, group, nodes, links, reports}.assess(0);
  return health;
}

/// Marks the nodes that store no partition of a service, and are members nevertheless.
void add_members_without_replicas(const cluster_layout& layout, std::vector<node_health>& nodes) {
  const auto* row = layout.view->find_assignment(metadata_group_name, 0);
  for (auto& node : nodes)
    node.is_member |= is_active_node(layout, node.name) ||
                      (row != nullptr && row->has_replica(node_id_of(node.name)));
}

/// Returns true if `recover` may be the next step for `partition`. A Raft group whose replicas
/// still wait for an election, as at its first start, only looks as if it had lost its data.
bool is_stuck(const partition_health& partition) {
  if (!partition.outage) return partition.departed > 0;
  return partition.outage->code != finding_code::no_leader ||
         std::ranges::none_of(partition.replicas, [](const replica_health& each) {
           return each.condition.service == service_state::WAITS;
         });
}

/// Marks the partitions that `recover` would repair. The command loses data, so only its own
/// planner may decide that it is the next step.
void add_recovery(const cluster_view& view, cluster_health& health) {
  std::map<std::pair<std::string_view, std::uint32_t>, partition_health*> stuck;
  if (is_stuck(health.metadata.group)) stuck[{metadata_group_name, 0}] = &health.metadata.group;
  for (auto& [service, partitions] : health.services)
    for (std::uint32_t i = 0; i < partitions.size(); ++i)
      if (is_stuck(partitions[i])) stuck[{service->name, i}] = &partitions[i];
  if (stuck.empty()) return;

  // Some partition is stuck, so gather the planner's input.
  metadata::node_statuses statuses;
  std::set<std::string> heard;
  for (const auto& node : health.nodes) {
    if (!node.status) continue;
    statuses.emplace(node.name, *node.status);
    for (const auto name : node.status->getRecentlyHeard()) heard.insert(name);
  }

  // An unreachable node counts as lost, unless it was heard moments ago and may still return.
  std::vector<std::string> lost;
  for (const auto& node : health.nodes) {
    if (node.presence != node_presence::unreachable) continue;
    lost.push_back(node.name);
    if (heard.contains(node.name)) health.recently_heard.push_back(node.name);
  }
  if (!health.recently_heard.empty()) return;

  // Recommend the command only if the planner accepts it, and it would repair something.
  auto plan = metadata::plan_recovery(view, lost, statuses);
  if (!plan || plan->order.groups.empty()) return;
  health.recover_command =
      fmt::format("the command recover{}{}", lost.empty() ? "" : " --lost ", fmt::join(lost, ","));
  for (const auto& each : plan->order.groups)
    if (const auto found = stuck.find({each.name, each.partition}); found != stuck.end())
      found->second->needs_recovery = true;
}

/// Returns true if `node` runs, and has not reported that it is stopping.
bool is_staying(const node_health& node) {
  return node.presence != node_presence::unreachable &&
         (!node.status || node.status->getStoppingSinceMillis() == 0);
}

/// When a node goes away, compared with the stopping node that asks.
enum class stop_turn { earlier, together, later };

/// Returns the turn of each of `nodes`, compared with the stopping node `name`. The nodes of one
/// host share a turn. A host with a node that is already down goes first.
std::vector<stop_turn> stop_turns(const cluster_view& view, const std::vector<node_health>& nodes,
                                  const std::string& name) {
  const auto host_of = [&](const std::string& node) {
    const auto* known = view.find(node_id_of(node));
    return known == nullptr || known->host.empty() ? node : known->host;
  };

  // Each host takes its place by the time at which its first node began to stop. The name of the
  // host breaks a tie.
  std::map<std::string, std::set<std::int64_t>> times;
  for (const auto& each : nodes)
    if (!is_staying(each))
      times[host_of(each.name)].insert(each.status ? each.status->getStoppingSinceMillis() : 0);
  const auto place = [&](const std::string& node) {
    return std::pair{*times.at(host_of(node)).begin(), host_of(node)};
  };

  std::vector<stop_turn> turns;
  for (const auto& each : nodes) {
    if (is_staying(each) || place(each.name) > place(name))
      turns.push_back(stop_turn::later);
    else if (place(each.name) == place(name))
      turns.push_back(stop_turn::together);
    else
      turns.push_back(stop_turn::earlier);
  }
  return turns;
}

/// What it means for one group if the nodes whose turn is `together` stop now.
enum class stop_effect {
  harmless,      ///< The group keeps a quorum, or could never keep one without these nodes.
  already_down,  ///< Too few voters are reachable for a quorum, even with these nodes.
  loses_quorum   ///< The other nodes have no caught-up quorum yet.
};

stop_effect effect_of_stop(const partition_health& group, const std::vector<node_health>& nodes,
                           const std::vector<stop_turn>& turns, const node_links& links) {
  // Sort the voters into those that go now, and those that stay and are caught up.
  std::size_t running = 0;
  std::size_t going = 0;
  bool takes_vote = false;
  std::vector<node_id> rest;
  for (std::size_t i = 0; i < group.replicas.size(); ++i) {
    const auto& replica = group.replicas[i];
    if (!replica.is_voter) continue;
    if (nodes[i].presence != node_presence::unreachable) ++running;
    const auto vote = replica.condition.vote;
    if (turns[i] == stop_turn::together) {
      ++going;
      takes_vote |= vote == vote_state::CURRENT || vote == vote_state::BEHIND;
    }
    const bool is_caught_up =
        vote == vote_state::CURRENT && !replica.is_behind && !nodes[i].has_stalled_disk;
    if (turns[i] == stop_turn::later && is_caught_up) rest.push_back(links.ids[i]);
  }

  // Waiting is pointless if no vote goes, or if the other voters could never form a quorum. A voter
  // whose node has left the cluster never returns, so it counts only while a move replaces it.
  const bool is_rebuilding = std::ranges::any_of(group.replicas, &replica_health::is_moving);
  const auto possible_voters = group.voters - (is_rebuilding ? 0 : group.departed);
  if (!takes_vote || possible_voters < going + group.needed) return stop_effect::harmless;
  if (running < group.needed) return stop_effect::already_down;

  // One of the remaining voters must be able to collect a quorum over the links that work.
  const bool keeps_quorum = std::ranges::any_of(rest, [&](node_id executor) {
    return is_linked_to_quorum(executor, {.read_quorum = group.needed}, rest,
                               std::bind_front(&node_links::hears, &links),
                               [](node_id) { return true; });
  });
  return keeps_quorum ? stop_effect::harmless : stop_effect::loses_quorum;
}

/// The background work of one partition.
struct outbox_figures {
  std::uint64_t messages = 0;
  std::uint64_t bytes = 0;
  std::uint64_t timers = 0;
  std::uint64_t dead_letters = 0;
  std::uint64_t replies = 0;
  std::uint64_t reply_bytes = 0;
};

}  // namespace

std::size_t service_layout::quorum_of(std::size_t voters) const {
  const bool is_elected = has_total_order() || (has_holder() && uses_lease);
  return size_of(is_elected ? quorum::majority : needs, voters);
}

bool is_linked_to_quorum(node_id executor, const replica_condition& needs,
                         const std::vector<node_id>& voters,
                         const std::function<bool(node_id, node_id)>& hears,
                         const std::function<bool(node_id)>& can_store) {
  // Find the voters that a write reaches, directly or relayed, over links that work both ways.
  std::vector reached{executor};
  for (std::size_t i = 0; i < reached.size(); ++i)
    for (const auto each : voters)
      if (std::ranges::count(reached, each) == 0 && hears(each, reached[i]) &&
          hears(reached[i], each))
        reached.push_back(each);

  // A voter counts only if the executor hears its answer.
  std::size_t readers = 0;
  std::size_t writers = 0;
  for (const auto each : voters) {
    if (each != executor && !hears(executor, each)) continue;
    if (each == executor || hears(each, executor)) ++readers;
    if (std::ranges::count(reached, each) > 0 && can_store(each)) ++writers;
  }
  return readers >= needs.read_quorum && writers >= needs.write_quorum;
}

bool has_notice(message::NodeStatus::Reader status, finding_code code) {
  for (const auto each : status.getNotices())
    if (each.getCode() == name_of(code)) return true;
  return false;
}

void cluster_layout::adopt(view_ptr next) {
  if (next->nodes.empty()) return;
  view = std::move(next);
  nodes.clear();
  for (const auto& each : view->nodes) nodes.push_back(each.name);
}

bool is_settled_replica(const assignment& row, node_id node) {
  return row.has_replica(node) && std::ranges::count(row.joining, node) == 0;
}

bool is_elastic(const cluster_view& view) {
  return view.placements.contains(metadata_group_name);
}

std::size_t count_moves(const cluster_view& view) {
  std::size_t count = 0;
  for (const auto& [name, group] : view.placements)
    if (!view.is_dropped(name))
      count +=
          static_cast<std::size_t>(std::ranges::count_if(group.partitions, &assignment::is_moving));
  return count;
}

cluster_layout layout_of(const cluster_config& config) {
  cluster_layout layout;
  for (const auto& each : config.nodes) layout.nodes.push_back(each.name);
  std::ranges::sort(layout.nodes);
  for (const auto& each : config.services) layout.services.push_back(layout_of_service(each));
  for (const auto& each : config.singletons)
    layout.services.push_back(
        {.name = each.name, .type = layout_kind::singleton, .uses_lease = each.uses_lease});
  for (const auto& each : config.services)
    if (each.addresses)
      layout.services.push_back({.name = leader_address_name(each.name),
                                 .type = layout_kind::address,
                                 .uses_lease = each.addresses->uses_lease});
  return layout;
}

const char* name_of(node_presence presence) {
  constexpr const char* names[] = {"up", "silent", "unreachable"};
  return names[static_cast<std::size_t>(presence)];
}

bool sum_outboxes(const std::vector<message::NodeStatus::Reader>& statuses,
                  std::string_view service, message::NodeStatus::Outbox::Builder out) {
  // Each replica of a partition reports the same backlog, apart from its lag. So take the highest
  // figures of each partition, which hide no backlog, and then add up the partitions.
  std::map<std::uint32_t, outbox_figures> partitions;
  for (const auto& node : statuses)
    for (const auto outbox : node.getOutboxes()) {
      if (outbox.getService().cStr() != service) continue;
      out.setService(outbox.getService());

      // The node with the largest backlog speaks for the cluster.
      const auto types = outbox.getTypes();
      const bool has_largest_backlog =
          types.size() > 0 &&
          (out.getTypes().size() == 0 || types[0].getCount() > out.getTypes()[0].getCount());
      if (has_largest_backlog) out.setTypes(types);
      if (outbox.hasBlocked() && !out.hasBlocked()) out.setBlocked(outbox.getBlocked());
      out.setOldestMillis(std::max(out.getOldestMillis(), outbox.getOldestMillis()));

      for (const auto each : outbox.getPerPartition()) {
        auto& most = partitions[each.getPartition()];
        most.messages = std::max(most.messages, each.getMessages());
        most.bytes = std::max(most.bytes, each.getBytes());
        most.timers = std::max(most.timers, each.getTimers());
        most.dead_letters = std::max(most.dead_letters, each.getDeadLetters());
        most.replies = std::max(most.replies, each.getKeptReplies());
        most.reply_bytes = std::max(most.reply_bytes, each.getKeptReplyBytes());
      }
    }

  for (const auto& [partition, figures] : partitions) {
    out.setMessages(out.getMessages() + figures.messages);
    out.setBytes(out.getBytes() + figures.bytes);
    out.setTimers(out.getTimers() + figures.timers);
    out.setDeadLetters(out.getDeadLetters() + figures.dead_letters);
    out.setKeptReplies(out.getKeptReplies() + figures.replies);
    out.setKeptReplyBytes(out.getKeptReplyBytes() + figures.reply_bytes);
  }
  return out.hasService();
}

cluster_health assess_cluster(const cluster_layout& layout,
                              const std::vector<node_observation>& observations) {
  // The nodes and their links come first, because every partition depends on them.
  cluster_health health{assess_nodes(layout, observations)};
  explain_absences(*layout.view, health.nodes);
  const node_links links{health.nodes};

  // Assess each partition. A node with a replica of any partition is a member.
  for (const auto& service : layout.services) {
    auto& partitions = health.services.emplace_back(service_health{&service}).partitions;
    const auto reports = reports_about(service, health.nodes);
    for (std::uint32_t i = 0; i < service.partitions; ++i) {
      partitions.push_back(
          partition_assessor{layout, service, health.nodes, links, reports[i]}.assess(i));
      for (std::size_t node = 0; node < health.nodes.size(); ++node)
        health.nodes[node].is_member |= partitions.back().replicas[node].is_member;
    }
  }
  add_members_without_replicas(layout, health.nodes);

  // A recovery covers the services and the metadata group, so both must be assessed before it.
  health.metadata = assess_metadata(layout, health.nodes, links);
  add_recovery(*layout.view, health);
  health.moves = count_moves(*layout.view);

  // If several nodes share a host, note the number of processes for the warning about idle ones.
  auto storing = layout.view->nodes;
  std::erase_if(storing, [](const peer& each) {
    return each.is_witness || each.membership != node_membership::active;
  });
  if (const auto count = count_failure_domains(storing); count.hosts < count.nodes)
    health.processes = count.nodes;
  return health;
}

stop_advice advise_stop(const cluster_view& view, const cluster_health& health,
                        const std::string& name) {
  const auto& nodes = health.nodes;
  const auto self = position_of(nodes, name);

  // Other stopping nodes decide by the reports, too. Until this node's own report shows that it is
  // stopping, they may be counting on it to stay.
  if (!self || !nodes[*self].status || is_staying(nodes[*self]))
    return {.obstacle = "its own report"};
  if (view.is_provisional || nodes.size() == 1) return {.is_worth_waiting = false};

  // If no node stays, the whole cluster is stopping, and there is no quorum to preserve. That is
  // certain only if some other node has reported its stop, and is not merely unreachable.
  if (std::ranges::none_of(nodes, is_staying)) {
    const auto silent =
        std::ranges::count(nodes, node_presence::unreachable, &node_health::presence);
    stop_advice advice{.rests_on_silence = silent > 0};
    if (silent + 1 < std::ssize(nodes)) advice.is_needed = false;
    return advice;
  }

  // Otherwise, wait for the first group that would lose its quorum.
  const auto wait_for_quorum = [&](const std::string& group) {
    stop_advice advice{.obstacle = "a caught-up quorum of " + group + " on the other nodes"};
    const auto says_that_it_stays = [](const auto& each) {
      return each.status && is_staying(each);
    };
    if (std::ranges::any_of(nodes, says_that_it_stays)) advice.is_needed = true;
    return advice;
  };
  bool lacks_quorum = false;
  const auto turns = stop_turns(view, nodes, name);
  const node_links links{nodes};
  const auto needs_node = [&](const partition_health& group) {
    const auto effect = effect_of_stop(group, nodes, turns, links);
    if (effect == stop_effect::already_down) lacks_quorum = true;
    return effect == stop_effect::loses_quorum;
  };
  for (const auto& [service, partitions] : health.services)
    if (!view.is_missing_somewhere(service->name) && std::ranges::any_of(partitions, needs_node))
      return wait_for_quorum(service->name);
  if (needs_node(health.metadata.group)) return wait_for_quorum("the metadata group");

  // The node may stop. If a group is down, though, its silent nodes may still return and need it.
  if (lacks_quorum) return {.rests_on_silence = true};
  return {.is_needed = false};
}

}  // namespace understudy
