// A *finding* is one problem, with its reason and the operator's next step. findings_of(), near the
// end of the file, derives the findings from a cluster_health:
// 1. For each node: its resources, its links and its *notices*, which are the findings that it
//    reports about itself. Then the nodes that have not reported.
// 2. For the services: outages, lease holders, lagging replicas, failed requests and stuck work.
// 3. Equal findings of several nodes are merged, and the list is ranked and shortened.
//
// The sections before it have one add_*() function for each of these checks.

#include "actors/admin/status/verdict.hpp"

#include "actors/admin/status/backend_findings.hpp"
#include "actors/admin/status/key_option.hpp"
#include "runtime/core/printable.hpp"
#include "runtime/node/cluster/distrusted_addresses.hpp"
#include "runtime/node/cluster/view_codec.hpp"
#include "runtime/node/findings/cluster_findings.hpp"
#include "runtime/node/findings/merging.hpp"
#include "runtime/node/findings/notices.hpp"
#include "runtime/node/findings/outages.hpp"
#include "runtime/node/wall_clocks.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <set>

namespace understudy {

namespace {

using finding_list = std::vector<finding>;
using name_list = std::vector<std::string>;

constexpr std::size_t findings_max = 20;
/// Leaves room for the other findings if one kind of problem is everywhere.
constexpr std::ptrdiff_t findings_per_code_max = 5;
constexpr std::size_t finding_bytes_max = 500;
/// For this long after a node's start, a metadata group without a leader is no finding.
constexpr std::uint64_t first_election_ms_max = 5000;

/// Returns the names of the nodes at whose position `selects` returns true.
template <class Predicate>
name_list names_where(const cluster_health& health, Predicate selects) {
  name_list names;
  for (std::size_t i = 0; i < health.nodes.size(); ++i)
    if (selects(i)) names.push_back(health.nodes[i].name);
  return names;
}

message::NodeStatus::Reader status_or_empty(const node_health& node) {
  return node.status.value_or(message::NodeStatus::Reader{});
}

/// Returns "a and b", "a or b" or "2 of a, b and c".
std::string some_of(const name_list& names, std::size_t count) {
  if (count >= names.size()) return join_names(names);
  if (count == 1) return join_names(names, "or");
  return fmt::format("{} of {}", count, join_names(names));
}

/// Returns the first known reason for the absence of one of `names`, as in "c: its keys are
/// revoked".
std::string first_error_of(const cluster_health& health, const name_list& names) {
  for (const auto& node : health.nodes)
    if (!node.error.empty() && std::ranges::count(names, node.name) > 0)
      return node.name + ": " + node.error;
  return {};
}

/// Returns `names` without the revoked nodes, or all of them if no other node would remain.
name_list startable_of(const cluster_health& health, const name_list& names) {
  auto kept = names;
  for (const auto& node : health.nodes)
    if (node.is_revoked) std::erase(kept, node.name);
  return kept.empty() ? names : kept;
}

// -- Partitions

/// The partitions of all services that have the same kind of outage.
struct shared_outage {
  partition_outage outage;
  std::string quorum;       ///< As in "2 of 3".
  name_list subjects = {};  ///< As in "kv" and "2 of 8 partitions of shop".
  bool is_plural = false;
  bool needs_recovery = false;  ///< True if the command `recover` would repair one of them.

  void add(const partition_health& partition) {
    needs_recovery |= partition.needs_recovery;
    if (partition.outage->nodes == outage.nodes) return;

    // The partitions lack different nodes, so the advice is to start all of them.
    outage.lacking = SIZE_MAX;
    for (const auto& name : partition.outage->nodes)
      if (std::ranges::count(outage.nodes, name) == 0) outage.nodes.push_back(name);
  }
};

std::size_t voters_needed_by(const partition_health& partition) {
  return partition.outage->needs_all ? partition.voters : partition.needed;
}

shared_outage outage_of(const partition_health& partition) {
  return {.outage = *partition.outage,
          .quorum = fmt::format("{} of {}", voters_needed_by(partition), partition.voters),
          .needs_recovery = partition.needs_recovery};
}

findings::outage_facts facts_of(const cluster_health& health, const shared_outage& all) {
  const auto& nodes = all.outage.nodes;
  return {.subject = join_names(all.subjects),
          .is_plural = all.is_plural,
          .nodes = nodes,
          .detail = all.outage.detail,
          .recover_command = all.needs_recovery ? health.recover_command : "",
          .quorum = all.quorum,
          .nodes_to_start = some_of(startable_of(health, nodes), all.outage.lacking),
          .node_error = first_error_of(health, nodes),
          .recently_heard = health.recently_heard,
          .needs_all = all.outage.needs_all};
}

finding outage_finding(const cluster_health& health, const shared_outage& all) {
  return findings::of_outage(all.outage.code, facts_of(health, all));
}

/// Adds one finding for each kind of outage, however many services and partitions have it.
void add_outages(const cluster_health& health, finding_list& found) {
  // A kind is the code, the size of the quorum and the number of voters.
  using outage_kind = std::tuple<finding_code, std::size_t, std::size_t>;
  std::map<outage_kind, shared_outage> outages;
  for (const auto& [service, partitions] : health.services) {
    if (service->has_holder()) continue;

    // Sort the unavailable partitions of this service by their kind of outage.
    std::map<outage_kind, std::size_t> counts;
    for (const auto& each : partitions) {
      if (!each.outage) continue;
      // Only the sentence of no_quorum states the size of the quorum.
      const auto kind = each.outage->code == finding_code::no_quorum
                            ? outage_kind{each.outage->code, voters_needed_by(each), each.voters}
                            : outage_kind{each.outage->code, 0, 0};
      if (!outages.contains(kind)) outages.emplace(kind, outage_of(each));
      outages.at(kind).add(each);
      ++counts[kind];
    }

    // Name the service in each of these outages, with the share of its partitions.
    for (const auto& [kind, count] : counts) {
      auto& all = outages.at(kind);
      const auto code = all.outage.code;
      // A backup or a restore marks the whole cluster, so the first service stands for all.
      const bool is_marker = code == finding_code::frozen || code == finding_code::restoring;
      if (is_marker && !all.subjects.empty()) continue;
      const bool is_whole = is_marker || count == partitions.size();
      all.subjects.push_back(is_whole ? service->name
                                      : fmt::format("{} of {} partitions of {}", count,
                                                    partitions.size(), service->name));
      all.is_plural = all.subjects.size() > 1 || (!is_whole && count > 1);
    }
  }
  for (const auto& [kind, all] : outages) found.push_back(outage_finding(health, all));
}

void add_metadata_outage(const cluster_health& health, finding_list& found) {
  const auto& group = health.metadata.group;
  if (!group.outage) return;

  // While the nodes are starting, the first election is no problem yet.
  const auto is_starting = [](const node_health& each) {
    return each.status && each.status->getUptimeMillis() < first_election_ms_max;
  };
  if (group.outage->code == finding_code::no_leader &&
      std::ranges::any_of(health.nodes, is_starting))
    return;

  auto all = outage_of(group);
  all.subjects = {"the metadata group"};
  const auto facts = facts_of(health, all);
  // Requests do not depend on this group, so its outage only degrades the cluster.
  if (all.outage.code == finding_code::no_quorum && !all.outage.needs_all)
    found.push_back(findings::metadata_no_quorum(facts));
  else
    found.push_back(findings::metadata_unavailable(all.outage.code, facts));
}

/// Adds one finding for all groups that are behind on the same nodes.
void add_lagging_replicas(const cluster_health& health, finding_list& found) {
  struct lagging_groups {
    name_list names;
    bool needs_recovery = false;
  };
  std::map<name_list, lagging_groups> groups_by_nodes;
  const auto add = [&](const std::string& name, std::span<const partition_health> partitions) {
    // A partition with an outage has a finding of its own.
    const auto behind = names_where(health, [&](std::size_t i) {
      return std::ranges::any_of(partitions, [i](const partition_health& each) {
        return !each.outage && each.replicas[i].is_behind;
      });
    });
    if (behind.empty()) return;
    auto& [groups, needs_recovery] = groups_by_nodes[behind];
    groups.push_back(name);
    needs_recovery |= std::ranges::any_of(partitions, &partition_health::needs_recovery);
  };

  for (const auto& [service, partitions] : health.services) add(service->name, partitions);
  if (health.metadata.replicas > 0) add("the metadata group", {&health.metadata.group, 1});
  for (const auto& [nodes, behind] : groups_by_nodes) {
    const auto& [groups, needs_recovery] = behind;
    found.push_back(
        findings::replica_behind(nodes, groups, needs_recovery ? health.recover_command : ""));
  }
}

/// Reports what the responses to real requests reveal, which includes faults that no replica has
/// noticed. Each node gets a finding for its first failing partition. A partition that gives no
/// node any response is *unserved*, and gets a finding for the whole cluster.
void add_failed_requests(const cluster_health& health, finding_list& found) {
  std::size_t reporters = 0;
  std::map<std::string, std::size_t> unserved_counts;
  std::map<std::pair<std::string, bool>, std::string> errors;
  for (const auto& node : health.nodes) {
    if (node.status && !has_notice(*node.status, finding_code::not_initialized)) ++reporters;
    const auto failing = status_or_empty(node).getFailing();
    for (const auto each : failing) {
      auto& count = unserved_counts[each.getName()];
      if (each.getUnserved()) ++count;
    }
    if (failing.size() == 0) continue;
    const auto first = failing[0];
    // The nodes with failures of the same partition share the first error, and so one finding.
    const auto& [key, error] =
        *errors.try_emplace({first.getName(), first.getLacksRoom()}, first.getError()).first;
    const auto& [group, lacks_room] = key;
    found.push_back(lacks_room ? findings::requests_refused({node.name}, group, error)
                               : findings::requests_failed({node.name}, group, error));
  }

  // If any node gets responses from a partition, the fault lies with the other nodes' paths.
  std::erase_if(unserved_counts, [&](const auto& each) { return each.second < reporters; });
  if (!unserved_counts.empty())
    found.push_back(findings::unserved(unserved_counts.begin()->first, unserved_counts.size() - 1));
}

// -- Singletons and virtual addresses

/// What the nodes report about one singleton or group of virtual addresses.
struct holder_reports {
  name_list holders;
  std::string obstacles;  ///< As in "b: the node is in maintenance".
  std::string advice;     ///< The next step for the first obstacle that has one.
  bool has_standby = false;
};

holder_reports collect_holder_reports(const cluster_health& health, const std::string& name) {
  holder_reports all;
  for (const auto& node : health.nodes)
    for (const auto report : status_or_empty(node).getServices()) {
      if (report.getName() != name) continue;

      // A node holds the group, or is kept from holding it, or may stand by to take over.
      const auto cause = report.getCondition().getCause();
      if (report.getLeader() == node.name) {
        all.holders.push_back(node.name);
      } else if (report.hasObstacle()) {
        if (!all.obstacles.empty()) all.obstacles += "; ";
        all.obstacles += node.name + ": " + report.getObstacle().cStr();
        if (all.advice.empty()) all.advice = report.getObstacleAdvice();
      } else if (cause == condition_cause::NONE || cause == condition_cause::NO_LEADER) {
        all.has_standby = true;
      }
    }
  return all;
}

/// Reports a group that has several holders, or none, or no node that could take over.
void add_holder_findings(const cluster_health& health, const service_health& group,
                         finding_list& found) {
  const auto& name = group.layout->name;
  const auto& partition = group.partitions.front();
  auto [holders, obstacles, advice, has_standby] = collect_holder_reports(health, name);
  if (holders.size() > 1) found.push_back(findings::split_brain(holders, name));

  // A singleton that is held has no instance on purpose.
  const bool is_held = group.layout->type == service_layout::kind::singleton &&
                       std::ranges::count(found, finding_code::work_held, &finding::code) > 0;
  if (is_held) return;

  // Nobody holds the group. If the nodes say what keeps them from it, that is the better finding.
  if (partition.outage) {
    auto all = outage_of(partition);
    all.subjects = {(group.layout->type == service_layout::kind::singleton
                         ? "runs the singleton "
                         : "holds the virtual addresses of ") +
                    name};
    const bool is_obstructed = all.outage.code == finding_code::no_holder && !advice.empty();
    if (is_obstructed)
      found.push_back(findings::no_eligible_holder(all.subjects[0], obstacles, advice));
    else
      found.push_back(outage_finding(health, all));
    return;
  }

  // The group has a holder. A missing standby is reported here only for the virtual addresses of a
  // cluster without a metadata group. Otherwise, the service's election decides who takes over, and
  // the service reports it by a notice of its own.
  if (has_standby || health.metadata.replicas > 0 ||
      group.layout->type != service_layout::kind::address)
    return;

  // Nobody stands by. Unless a node names an obstacle, the unreachable nodes are the reason.
  const auto missing = names_where(health, [&](std::size_t i) {
    return health.nodes[i].presence == node_presence::unreachable;
  });
  if (obstacles.empty() && !missing.empty()) {
    obstacles = fmt::format(
        fmt::runtime(missing.size() == 1 ? "node {} is unreachable" : "nodes {} are unreachable"),
        join_names(missing));
    advice = "start or restart " + some_of(missing, 1) + ", or repair the network";
  }
  if (!obstacles.empty())
    found.push_back(findings::no_takeover(health.nodes[*partition.leader].name, name, obstacles,
                                          advice.empty() ? "wait a few seconds" : advice));
}

// -- Nodes and links

/// Reports the members that have not reported: the silent ones, and the unreachable ones.
void add_absent_nodes(const cluster_health& health, bool has_cluster, finding_list& found) {
  const auto silent = names_where(health, [&](std::size_t i) {
    const auto& node = health.nodes[i];
    return node.is_member && node.presence == node_presence::silent && !node.is_foreign;
  });
  if (!silent.empty())
    found.push_back(findings::node_silent(silent, first_error_of(health, silent)));

  // A service is at risk if one more failure would stop a partition. That is worth saying only
  // while nothing has stopped yet.
  name_list at_risk;
  bool has_outage = false;
  for (const auto& [service, partitions] : health.services) {
    has_outage |=
        std::ranges::count(partitions, health_level::unavailable, &partition_health::level) > 0;
    if (std::ranges::any_of(partitions, [](const partition_health& each) {
          return each.level == health_level::degraded && each.counting <= each.needed;
        }))
      at_risk.push_back(service->name);
  }

  // A restart does not help a revoked node, so such nodes get a finding of their own.
  const bool can_remove =
      has_cluster && health.metadata.replicas > 0 && !health.metadata.has_lost_majority();
  for (const bool is_revoked : {false, true}) {
    const auto missing = names_where(health, [&](std::size_t i) {
      const auto& node = health.nodes[i];
      return node.is_member && node.presence == node_presence::unreachable &&
             node.is_revoked == is_revoked;
    });
    if (missing.empty()) continue;
    found.push_back(
        findings::node_unreachable({.nodes = missing,
                                    .services_at_risk = has_outage ? name_list{} : at_risk,
                                    .node_error = first_error_of(health, missing),
                                    .are_revoked = is_revoked,
                                    .can_remove = can_remove}));
  }
}

/// Returns the finding for a cluster of which no node has reported.
finding no_response_finding(const cluster_health& health) {
  const auto foreign = std::ranges::find(health.nodes, true, &node_health::is_foreign);
  if (foreign != health.nodes.end()) return findings::no_response(foreign->error);
  // If node a is down and the certificate of node b has expired, the longer error tells more.
  const auto most = std::ranges::max_element(health.nodes, {},
                                             [](const auto& each) { return each.error.size(); });
  const bool is_known = most != health.nodes.end() && !most->error.empty();
  return findings::no_response("no node responds" +
                               (is_known ? "; " + most->name + ": " + most->error : ""));
}

bool is_deaf_to(const node_health& listener, const std::string& speaker) {
  for (const auto other : status_or_empty(listener).getNodes())
    if (other.getName() == speaker) return other.getState() != "alive";
  return false;
}

/// Reports what `node` says about its own clock and about its links to the other nodes.
void add_link_findings(const cluster_health& health, const node_health& node, finding_list& found) {
  const auto peers = node.status->getNodes();
  name_list distrusted;
  for (unsigned i = 0; i < std::min<std::size_t>(peers.size(), assessed_nodes_max); ++i) {
    const auto other = peers[i];
    const std::string name = other.getName();
    const auto known = std::ranges::find(health.nodes, name, &node_health::name);

    // Each node reports only its own clock, so that one wrong clock gives one finding.
    const auto offset_ms = other.getClockOffsetMillis();
    const bool is_clock_off = offset_ms > clock_skew_max_ms || offset_ms < -clock_skew_max_ms;
    if (name == node.name && is_clock_off)
      found.push_back(findings::clock_is_off({name}, std::chrono::milliseconds{offset_ms}));
    const bool is_foreign = other.getForeign().size() > 0;
    if (is_foreign) found.push_back(findings::foreign_node({node.name}, name, other.getForeign()));

    // The rest concerns the members that `node` does not hear. A drained node may be stopped.
    if (other.getState() == "alive" || known == health.nodes.end() || !known->is_member) continue;
    if (const std::string error = other.getDialError(); error.ends_with(not_dialed_text))
      distrusted.push_back(name);
    else if (!error.empty())
      found.push_back(findings::dial_failed({node.name}, name, error,
                                            "check that " + name + " runs at this address"));

    // If the other node has reported, it runs, and so the link is cut. The first of the two nodes
    // reports a link that fails in both directions.
    const bool is_mutual = is_deaf_to(*known, node.name);
    const bool is_reported_by_other = is_mutual && name < node.name;
    if (known->status && !is_foreign && !is_reported_by_other)
      found.push_back(findings::link_cut({node.name}, name, is_mutual));
  }

  // The addresses that the node does not dial have one cause, and so share one finding.
  if (!distrusted.empty())
    found.push_back(findings::dial_failed(
        {node.name}, join_names(distrusted),
        "the stored addresses, which a node does not dial after its own has changed",
        std::string{not_dialed_advice}));
}

/// Returns a backlog that may have filled the memory, or an empty one.
findings::message_backlog find_backlog(message::NodeStatus::Reader status) {
  constexpr std::uint64_t backlog_min = 1000;
  for (const auto outbox : status.getOutboxes())
    for (const auto each : outbox.getTypes())
      if (each.getCount() >= backlog_min && each.getKind() == "message")
        return {each.getCount(), each.getType(), each.getReceiver()};
  return {};
}

void add_resource_findings(const node_health& node, finding_list& found) {
  const name_list nodes{node.name};
  const auto status = *node.status;
  // The node has run out of disk space, memory or file descriptors.
  bool is_disk_full = status.getDisk().getExhausted();
  for (auto service : status.getServices()) is_disk_full |= service.getDiskFull();
  if (is_disk_full) found.push_back(findings::disk_full(nodes));
  if (status.getMemory().getExhausted())
    found.push_back(findings::memory_full(nodes, find_backlog(status)));
  if (status.getDescriptors().getExhausted()) found.push_back(findings::too_many_files(nodes));

  // Its certificate or its settings need an operator.
  if (const auto warning = status.getCertificate().getWarning(); warning.size() > 0)
    found.push_back(findings::certificate(nodes, warning));
  if (const auto keys = status.getRestartKeys(); keys.size() > 0)
    found.push_back(findings::restart_needed(nodes, keys[0], keys.size() - 1));

  // Its background work cannot go on.
  for (auto outbox : status.getOutboxes())
    if (outbox.hasBlocked())
      found.push_back(findings::messages_blocked(nodes, outbox.getService(), outbox.getBlocked()));
}

/// Returns the finding of `notice`. A code of a newer release keeps the sender's texts.
finding read_notice(message::NodeStatus::Notice::Reader notice) {
  const auto read = [](capnp::List<capnp::Text>::Reader list) {
    name_list texts;
    for (unsigned i = 0; i < std::min<std::size_t>(list.size(), assessed_nodes_max); ++i)
      texts.push_back(list[i]);
    return texts;
  };

  // Rebuilding the finding from its values lets it merge with the same finding of other nodes.
  const auto nodes = read(notice.getNodes());
  const auto code = parse_finding_code(notice.getCode().cStr());
  if (code) {
    if (auto rebuilt = rebuild_finding(*code, nodes, read(notice.getValues())))
      return std::move(*rebuilt);
  }
  const auto fallback =
      notice.getIsWarning() ? finding_code::unknown_warning : finding_code::unknown;
  return {code.value_or(fallback), nodes, notice.getReason(), notice.getNextStep()};
}

void add_notices(const node_health& node, bool has_cluster, finding_list& found) {
  const auto notices = node.status->getNotices();
  for (unsigned i = 0; i < std::min<std::size_t>(notices.size(), assessed_nodes_max); ++i) {
    found.push_back(read_notice(notices[i]));
    // If another node has a cluster, this one must join it. Advising `init` would be wrong.
    if (has_cluster && found.back().code == finding_code::not_initialized)
      found.back() = findings::awaits_cluster({node.name}, node.is_in_cluster);
  }
}

/// Returns true if the node `name` leads a partition, or runs a singleton or holds an address.
bool leads_any_group(const cluster_health& health, const std::string& name) {
  for (const auto& service : health.services)
    for (const auto& partition : service.partitions)
      if (partition.leader && health.nodes[*partition.leader].name == name) return true;
  return false;
}

/// Revises the findings about nodes whose event loop is blocked by a handler.
///
/// A blocked node keeps its leaderships, so nobody serves its partitions, and the finding becomes
/// more severe. The node also cannot report, which must not look like a network problem.
void explain_blocked_nodes(const cluster_health& health, finding_list& found) {
  name_list blocked;
  for (auto& each : found) {
    if (each.code != finding_code::node_blocked || each.nodes.empty()) continue;
    blocked.push_back(each.nodes.front());
    if (leads_any_group(health, blocked.back()))
      each = *rebuild_finding(finding_code::leader_blocked, each.nodes, each.values);
  }
  // The handler explains the silence, so nobody needs to check the network.
  const auto is_blocked = [&](const auto& name) { return std::ranges::count(blocked, name) > 0; };
  std::erase_if(found, [&](const finding& each) {
    return each.code == finding_code::node_silent && std::ranges::all_of(each.nodes, is_blocked);
  });
}

// -- Entities

/// Adds one finding for each missing step, which names the node with the most affected flows.
void add_missing_steps(const cluster_health& health, bool is_upgrading, finding_list& found) {
  // Keyed by entity type and step. The values are the number of flows and the node.
  std::map<std::pair<std::string, std::string>, std::pair<std::uint64_t, std::string>> steps;
  for (const auto& node : health.nodes)
    for (const auto outbox : status_or_empty(node).getOutboxes())
      for (const auto each : outbox.getMissingSteps()) {
        auto& most = steps[{each.getEntity().cStr(), each.getStep().cStr()}];
        if (each.getFlows() > most.first) most = {each.getFlows(), node.name};
      }

  for (const auto& [names, most] : steps) {
    const auto& [flows, node] = most;
    const findings::missing_step missing{
        .entity = names.first, .step = names.second, .flows = flows};
    found.push_back(is_upgrading ? findings::step_missing_in_upgrade({node}, missing)
                                 : findings::step_missing({node}, missing));
  }
}

finding parked_work_finding(message::StandingRule::Reader rule) {
  const auto* type = rule.getType().size() > 0 ? rule.getType().cStr() : "--all-types";
  const auto keys = rule.getKey().size() > 0 ? key_option(rule.getKey().cStr()) : " --all-keys";
  const auto name = fmt::format("{} {}{}", rule.getReceiver().cStr(), type, keys);
  return findings::work_parked(rule.getReceiver(), name);
}

void add_entity_findings(const cluster_health& health, finding_list& found) {
  std::set<std::string> programs;
  for (const auto& node : health.nodes)
    if (node.status) programs.insert(node.status->getReceiversDigest());
  // Different digests mean a rolling upgrade. A type that this node lacks may then be known to
  // another node, and is not reported, because the operator may wait for a healthy cluster before
  // upgrading the next node.
  const bool is_upgrading = programs.size() > 1;
  add_missing_steps(health, is_upgrading, found);
  for (const auto& node : health.nodes)
    for (const auto outbox : status_or_empty(node).getOutboxes()) {
      for (const auto each : outbox.getParkRules()) found.push_back(parked_work_finding(each));
      if (is_upgrading) continue;
      for (const auto each : outbox.getTypes())
        if (each.getUnknown())
          found.push_back(findings::handler_missing(each.getReceiver(), each.getType()));
      for (const auto each : outbox.getUnknownEntityTypes())
        found.push_back(findings::entity_type_missing(outbox.getService(), each));
    }
}

// -- The whole cluster

/// Warns if hosts run several nodes each, and there are more of them than replicas that run
/// handlers. The only gain of a further process on a host is another core, which an idle process
/// does not use. Nodes on separate hosts get no warning, because they add fault tolerance.
void add_idle_processes(const cluster_health& health, finding_list& found) {
  std::size_t partitions = 0;
  std::size_t executors = 0;
  for (const auto& [service, all] : health.services) {
    if (service->has_holder()) continue;
    partitions += all.size();
    // With a total order, only the leader runs handlers. Otherwise, every replica does.
    for (const auto& each : all) executors += service->has_total_order() ? 1 : each.voters;
  }
  if (partitions == 0 || executors >= health.processes) return;
  found.push_back(findings::idle_processes(health.processes, partitions, executors));
}

/// Warns about nodes that an orchestrator has put on one machine, where they fail together.
void add_shared_machines(const cluster_health& health, finding_list& found) {
  std::map<std::string, findings::node_names> machines;
  for (const auto& each : health.nodes)
    if (each.status && each.status->hasMachine())
      machines[each.status->getMachine()].push_back(each.name);

  for (const auto& [machine, nodes] : machines)
    if (nodes.size() > 1)
      found.emplace_back(finding_code::shared_machine, nodes,
                         fmt::format("{} run on the machine {}, and would fail together",
                                     fmt::join(nodes, ", "), printable(machine)),
                         "add a machine if none is free, and move the nodes apart, one at a time");
}

finding healthy_finding(const cluster_health& health) {
  const auto count = std::ranges::count(health.nodes, true, &node_health::is_member);
  return findings::ok(static_cast<std::size_t>(count), health.moves);
}

/// Shortens the ranked list `found`, but keeps its most severe finding.
finding_list shorten(finding_list found) {
  const auto worst = std::ranges::max_element(found, {}, &finding::level);
  finding_list kept;
  for (auto each = found.begin(); each != found.end(); ++each) {
    // Until the worst finding has been passed, one place stays reserved for it.
    const std::size_t reserved = each < worst ? 1 : 0;
    const bool has_room =
        kept.size() + reserved < findings_max &&
        std::ranges::count(kept, each->code, &finding::code) < findings_per_code_max;
    if (each == worst || has_room) kept.push_back(std::move(*each));
  }

  // The texts may quote other nodes, so bound their size too.
  for (auto& each : kept)
    for (auto* text : {&each.reason, &each.next_step})
      text->resize(std::min(text->size(), finding_bytes_max));
  return kept;
}

void write_finding(message::ClusterStatus::Finding::Builder out, const finding& found) {
  out.setLevel(name_of(found.level));
  out.setReason(found.reason);
  out.setNextStep(found.next_step);
  out.setCode(name_of(found.code));
  write_names(found.nodes, out.initNodes(static_cast<unsigned>(found.nodes.size())));
}

}  // namespace

std::vector<finding> findings_of(const cluster_health& health) {
  const auto reporter =
      std::ranges::find_if(health.nodes, [](const auto& each) { return each.status.has_value(); });
  if (reporter == health.nodes.end()) return {no_response_finding(health)};
  const bool has_cluster = std::ranges::any_of(health.nodes, [](const node_health& each) {
    return each.status && !has_notice(*each.status, finding_code::not_initialized);
  });

  // First the findings about nodes and links.
  auto found = backend_findings(health);
  for (const auto& node : health.nodes) {
    // A node of another cluster has answered the query. If it has taken the place of a member, the
    // other members report that themselves, in add_link_findings().
    if (node.is_foreign && (!node.is_in_cluster || node.presence != node_presence::unreachable))
      found.push_back(findings::foreign_node({reporter->name}, node.name, node.error));
    if (!node.status) continue;
    add_notices(node, has_cluster, found);
    add_resource_findings(node, found);
    if (node.is_member) add_link_findings(health, node, found);
  }
  add_absent_nodes(health, has_cluster, found);
  explain_blocked_nodes(health, found);

  // Before `init`, no partition can serve, and saying so would only hide the next step.
  if (has_cluster) {
    add_outages(health, found);
    for (const auto& each : health.services)
      if (each.layout->has_holder()) add_holder_findings(health, each, found);
    add_metadata_outage(health, found);
    add_lagging_replicas(health, found);
    add_failed_requests(health, found);
    add_entity_findings(health, found);
    add_idle_processes(health, found);
    add_shared_machines(health, found);
  }

  // Warnings alone leave the cluster healthy.
  if (std::ranges::count(found, health_level::healthy, &finding::level) == std::ssize(found))
    found.push_back(healthy_finding(health));
  return shorten(rank_and_merge(std::move(found)));
}

finding verdict_of(const std::vector<finding>& found) {
  auto verdict = found.front();
  const auto& worst = *std::ranges::max_element(found, {}, &finding::level);
  // The verdict is the finding with the highest rank, which is the likely cause. If one of its
  // consequences is more severe, the verdict names that first, and takes its level.
  if (worst.level > verdict.level) verdict.reason = worst.reason + "; " + verdict.reason;
  verdict.level = worst.level;
  return verdict;
}

void write_findings(message::ClusterStatus::Builder out, const cluster_health& health) {
  const auto found = findings_of(health);
  auto list = out.initFindings(static_cast<unsigned>(found.size()));
  for (unsigned i = 0; i < list.size(); ++i) write_finding(list[i], found[i]);
  write_finding(out.initVerdict(), verdict_of(found));
}

}  // namespace understudy
