#include "actors/status/verdict.hpp"

#include "actors/status/backend_findings.hpp"
#include "actors/status/key_option.hpp"
#include "runtime/node/wall_clocks.hpp"
#include "runtime/service/import_records.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <set>
#include <tuple>

namespace understudy {

namespace {

constexpr std::size_t findings_max = 20;
constexpr std::size_t finding_bytes_max = 500;
constexpr std::uint64_t first_election_ms_max = 5000;
constexpr auto wait_advice = "wait a few seconds; if nothing changes, read the events of the nodes";
constexpr auto catch_up_advice = "wait for the replicas to catch up before you stop another node";

/// Returns the names of the nodes at whose position `selects` returns true.
template <class Predicate>
std::vector<std::string> names_where(const cluster_health& health, Predicate selects) {
  std::vector<std::string> names;
  for (std::size_t i = 0; i < health.nodes.size(); ++i)
    if (selects(i)) names.push_back(health.nodes[i].name);
  return names;
}

std::string unreachable_text(const std::vector<std::string>& names) {
  return fmt::format(
      fmt::runtime(names.size() == 1 ? "node {} is unreachable" : "nodes {} are unreachable"),
      join_names(names));
}

/// Returns the advice to bring back `count` of the nodes `names`.
std::string start_text(const std::vector<std::string>& names, std::size_t count) {
  const auto which = count >= names.size() ? join_names(names)
                     : count == 1          ? join_names(names, "or")
                                           : fmt::format("{} of {}", count, join_names(names));
  return "start " + which + ", or repair the network";
}

/// Returns the advice for the unreachable nodes `names` in case they do not return.
std::string replacement_text(const cluster_health& health, const std::vector<std::string>& names) {
  if (health.metadata.replicas == 0) return {};
  return fmt::format(
      "; if {} is lost for good, add a node with run --join, and run nodes remove {}",
      names.size() == 1 ? names.front() : "a node", names.size() == 1 ? names.front() : "NAME");
}

/// Returns the command that continues without the unreachable nodes, all of which it has to name.
std::string recover_command(const cluster_health& health) {
  const auto missing = names_where(health, [&](std::size_t i) {
    return health.nodes[i].presence == node_presence::unreachable;
  });
  return missing.empty() ? "the command recover"
                         : fmt::format("the command recover --lost {}", fmt::join(missing, ","));
}

/// Replaces each advice of recover_command() while a node that the command would give up is still
/// heard from. A recovery discards the writes that only such a node has.
void withhold_recovery(const cluster_health& health, std::vector<finding>& found) {
  std::set<std::string> heard;
  for (const auto& node : health.nodes)
    for (const auto name : node.status.value_or(message::NodeStatus::Reader{}).getRecentlyHeard())
      heard.insert(name.cStr());
  const auto names = names_where(health, [&](std::size_t i) {
    return health.nodes[i].presence == node_presence::unreachable &&
           heard.contains(health.nodes[i].name);
  });
  if (names.empty()) return;
  const auto command = recover_command(health);
  for (auto& each : found)
    if (each.next_step.ends_with(command))
      each.next_step = start_text(names, names.size()) +
                       "; heartbeats arrived moments ago, so check for packet loss and a wrong MTU";
}

/// Returns true if all voters of the Raft group `group` run with their data, so that only the
/// network or the timeouts can prevent an election.
bool has_all_voters(const partition_health& group) {
  return group.serving >= group.voters &&
         std::ranges::none_of(group.replicas, [](const replica_health& each) {
           return each.is_behind || each.is_moving;
         });
}

/// Explains why a Raft group whose nodes mostly run cannot commit, or returns nullopt.
std::optional<finding> explain_commit_failure(const cluster_health& health,
                                              const partition_health& partition,
                                              const std::string& subject) {
  constexpr auto level = health_level::unavailable;
  const auto recovering =
      names_where(health, [&](std::size_t i) { return partition.replicas[i].is_recovering; });
  if (partition.is_frozen)
    return finding{
        level, subject + " no leader, because a recovery has not finished",
        "start any stopped survivor, and wait a few seconds; if nothing changes, repeat " +
            recover_command(health)};
  if (partition.is_quorum_lost)
    return finding{level,
                   fmt::format("{} lost {} quorum, because {} lost {}", subject,
                               subject.ends_with("have") ? "their" : "its", join_names(recovering),
                               recovering.size() == 1 ? "its disk" : "their disks"),
                   "restore these disks, or run " + recover_command(health)};
  if (const auto at = partition.blocking_voter)
    return finding{
        level,
        fmt::format("{} no leader, because only {}, which cannot lead, has the newest entries",
                    subject, health.nodes[*at].name),
        "wait a few seconds; if the other replicas have lost these entries for good, run " +
            recover_command(health)};
  if (partition.cannot_commit && recovering.empty())
    return finding{level, subject + " no quorum: " + partition.reason,
                   "free some space on these disks, or check them and the network"};
  if (partition.cannot_commit)
    return finding{level, subject + " no quorum: " + partition.reason,
                   "start any stopped replica, and wait a few seconds; if nothing changes, run " +
                       recover_command(health)};
  return std::nullopt;
}

/// Returns true if moves can replace the departed replicas of a multi-writer partition, because a
/// majority remains and half of the replicas can be copied from. A recovery then changes nothing.
bool can_rebuild(const partition_health& partition) {
  const std::size_t sources = std::ranges::count_if(partition.replicas, [](const auto& each) {
    return each.is_member && !each.is_behind && !each.is_moving;
  });
  return partition.departed > 0 && 2 * partition.departed < partition.voters &&
         2 * sources >= partition.voters;
}

/// Returns the next step for a partition that does not serve, although the `missing` nodes are few.
std::string outage_advice(const cluster_health& health, const partition_health& partition,
                          const std::vector<std::string>& missing, bool is_raft) {
  const bool has_begun = std::ranges::any_of(partition.replicas, [](const replica_health& each) {
    return each.role != message::Role::BOOTSTRAP && each.role != message::Role::UNKNOWN;
  });
  if (!missing.empty())
    return start_text(missing, missing.size()) +
           (has_begun ? "; if that is impossible, use " + recover_command(health) : "");
  // The other voters have lost their data, or have left the cluster.
  const std::size_t intact = std::ranges::count_if(
      partition.replicas, [](const auto& each) { return each.is_member && !each.is_recovering; });
  if (is_raft ? !has_begun || intact >= partition.needed : !partition.has_departed_replica)
    return wait_advice;
  return "wait a few seconds; if nothing changes, run " + recover_command(health);
}

/// Returns what keeps the nodes that are not active from holding the addresses of `service`, as in
/// "b: the node is in maintenance", with the advice of the first such node.
finding standby_obstacles(const cluster_health& health, const service_layout& service) {
  finding all;
  for (const auto& node : health.nodes)
    for (const auto report : node.status.value_or(message::NodeStatus::Reader{}).getServices()) {
      if (report.getName() != service.name || !report.hasObstacle() ||
          report.getRole() == message::Role::ACTIVE)
        continue;
      all.reason +=
          (all.reason.empty() ? "" : "; ") + node.name + ": " + report.getObstacle().cStr();
      if (all.next_step.empty()) all.next_step = report.getObstacleAdvice();
    }
  return all;
}

/// Reports a group of `guard` whose active node could not be replaced. A service reports that by a
/// notice, because its election decides who takes over.
void add_missing_standbys(const cluster_health& health, std::vector<finding>& found) {
  if (health.metadata.replicas > 0) return;
  for (const auto& [service, partitions] : health.services) {
    if (service->type != service_layout::kind::address || !partitions.front().leader) continue;
    bool has_standby = false;
    for (const auto& node : health.nodes)
      for (const auto report : node.status.value_or(message::NodeStatus::Reader{}).getServices())
        has_standby |= report.getName() == service->name && !report.hasObstacle() &&
                       (report.getRole() == message::Role::PASSIVE ||
                        report.getRole() == message::Role::CANDIDATE);
    auto causes = standby_obstacles(health, *service);
    const auto missing = names_where(health, [&](std::size_t i) {
      return health.nodes[i].presence == node_presence::unreachable;
    });
    if (causes.reason.empty() && !missing.empty())
      causes = {.reason = unreachable_text(missing), .next_step = start_text(missing, 1)};
    if (has_standby || causes.reason.empty()) continue;
    found.push_back({health_level::degraded,
                     fmt::format("no node could take over {} from {}: {}", service->name,
                                 health.nodes[*partitions.front().leader].name, causes.reason),
                     causes.next_step.empty() ? wait_advice : causes.next_step});
  }
}

/// Explains why `partition` is unavailable. `subject` is the start of a sentence, such as "kv has".
finding explain_outage(const cluster_health& health, const service_layout& service,
                       const partition_health& partition, const std::string& subject) {
  constexpr auto level = health_level::unavailable;
  const auto missing = names_where(health, [&](std::size_t i) {
    return partition.replicas[i].is_member &&
           health.nodes[i].presence == node_presence::unreachable;
  });
  const bool is_raft = service.type == service_layout::kind::leader_follower;
  const std::size_t empty_granters =
      service.has_holder()
          ? std::ranges::count(partition.replicas, true, &replica_health::is_recovering)
          : 0;
  const auto absent = partition.departed + missing.size() + empty_granters;
  const bool needs_missing = !missing.empty() && partition.voters < partition.needed + absent;
  if (service.has_holder()) {
    const auto reason = service.type == service_layout::kind::singleton
                            ? "no node runs the singleton " + service.name
                            : "no node holds the virtual addresses of " + service.name;
    if (const auto causes = standby_obstacles(health, service);
        !needs_missing && !causes.next_step.empty())
      return {level, reason + ": " + causes.reason, causes.next_step};
    if (!needs_missing) return {level, reason, outage_advice(health, partition, {}, false)};
    return {level, reason + ", because " + unreachable_text(missing),
            start_text(missing, partition.needed + absent - partition.voters) +
                (health.metadata.replicas == 0
                     ? ""
                     : "; if a majority is lost for good, use " + recover_command(health))};
  }
  const bool lacks_nodes = needs_missing && partition.serving < partition.needed;
  if (auto found = lacks_nodes && !partition.is_frozen
                       ? std::nullopt
                       : explain_commit_failure(health, partition, subject))
    return *found;
  if (lacks_nodes)
    return {level,
            fmt::format("{} no quorum, because {} ({} of {} are needed)", subject,
                        unreachable_text(missing), partition.needed, partition.voters),
            start_text(missing, partition.needed - partition.serving) +
                "; if a majority is lost for good, use " + recover_command(health)};
  const auto reason = subject + (is_raft ? " no leader" : " too few working replicas");
  if (partition.reason.empty()) return {level, reason, wait_advice};
  return {
      level,
      partition.reason.starts_with(reason) ? partition.reason : reason + ": " + partition.reason,
      missing.empty() && can_rebuild(partition)
          ? "wait for the rebuild; if too few nodes remain, add one with run --join"
          : outage_advice(health, partition, missing, is_raft)};
}

void add_outages(const cluster_health& health, std::vector<finding>& found) {
  for (const auto& service : health.services) {
    const auto& all = service.partitions;
    const auto count = std::ranges::count(all, health_level::unavailable, &partition_health::level);
    if (count == 0) continue;
    // A lost quorum needs the operator, so that cause takes precedence over a running election.
    const auto worst = std::ranges::max_element(all, {}, [](const partition_health& each) {
      return std::tuple{each.level, each.is_quorum_lost, each.serving < each.needed};
    });
    const auto subject = count == std::ssize(all)
                             ? service.layout->name + " has"
                             : fmt::format("{} of {} partitions of {} {}", count, all.size(),
                                           service.layout->name, count == 1 ? "has" : "have");
    found.push_back(explain_outage(health, *service.layout, *worst, subject));
    if (!worst->is_quorum_lost && !worst->is_frozen &&
        found.back().reason.find(worst->reason) == std::string::npos)
      found.push_back({health_level::unavailable, service.layout->name + ": " + worst->reason,
                       found.back().next_step});
  }
}

/// Reports why nodes cannot connect to other nodes. The nodes with the same error share a finding.
void add_dial_errors(const cluster_health& health, std::vector<finding>& found) {
  std::map<std::pair<std::string, std::string>, std::vector<std::string>> reporters;
  for (const auto& node : health.nodes)
    for (auto other : node.status.value_or(message::NodeStatus::Reader{}).getNodes())
      if (other.hasDialError() && other.getState() != "alive" && reporters.size() < findings_max)
        reporters[{other.getName(), other.getDialError()}].push_back(node.name);
  for (const auto& [failed, names] : reporters)
    found.push_back({health_level::degraded,
                     fmt::format("{} cannot reach {} at {}", fmt::join(names, ", "), failed.first,
                                 failed.second),
                     "check that " + failed.first + " runs at this address"});
}

/// Returns true if a replica in `summary`, a report of the node at `position`, gives `reason`. A
/// Raft follower may lag behind the end of a freeze or restore, so its leader's report takes
/// precedence.
bool reports_marker(const cluster_health& health, std::size_t position,
                    message::ServiceStatus::Reader summary, const char* reason) {
  const auto service = std::ranges::find_if(health.services, [&](const service_health& each) {
    return summary.getName() == each.layout->name;
  });
  if (service == health.services.end() ||
      service->layout->type != service_layout::kind::leader_follower)
    return summary.getReason() == reason;
  const auto counts = [&](message::ServiceStatus::Reader replica) {
    if (replica.getReason() != reason || replica.getPartition() >= service->partitions.size())
      return false;
    const auto leader = service->partitions[replica.getPartition()].leader;
    return !leader || *leader == position || !health.nodes[*leader].status;
  };
  for (const auto each : summary.getPerPartition())
    if (counts(each)) return true;
  return !summary.hasPerPartition() && counts(summary);
}

void add_restore_or_freeze(const cluster_health& health, std::vector<finding>& found) {
  for (std::size_t i = 0; i < health.nodes.size(); ++i) {
    if (!health.nodes[i].status) continue;
    for (auto service : health.nodes[i].status->getServices()) {
      if (reports_marker(health, i, service, frozen_cluster_reason))
        return found.push_back(
            {health_level::unavailable,
             fmt::format("{} rejects requests, because a backup has frozen it",
                         service.getName().cStr()),
             "if the backup was interrupted, repeat it; otherwise use the new cluster, or stop "
             "that cluster and run the command backup --unfreeze"});
      if (reports_marker(health, i, service, unfinished_restore_reason))
        return found.push_back(
            {health_level::unavailable,
             fmt::format("{} rejects all requests, because a restore has not finished",
                         service.getName().cStr()),
             "wait for the command restore, or run it again if it was interrupted"});
    }
  }
}

void add_unreachable_nodes(const cluster_health& health, std::vector<finding>& found) {
  const auto missing = names_where(health, [&](std::size_t i) {
    return health.nodes[i].is_member && health.nodes[i].presence == node_presence::unreachable;
  });
  if (missing.empty() || !found.empty()) return;  // An outage has priority.
  std::vector<std::string> at_risk;
  for (const auto& service : health.services)
    if (std::ranges::any_of(service.partitions, [](const partition_health& each) {
          return each.level == health_level::degraded && each.serving <= each.needed;
        }))
      at_risk.push_back(service.layout->name);
  found.push_back({health_level::degraded,
                   unreachable_text(missing) +
                       (at_risk.empty() ? "; the other nodes serve all requests"
                                        : "; one more failure can stop " + join_names(at_risk)),
                   start_text(missing, missing.size()) + replacement_text(health, missing)});
}

void add_metadata_majority(const cluster_health& health, std::vector<finding>& found) {
  const auto& group = health.metadata;
  if (!group.has_lost_majority()) return;
  const auto lacking = group.replicas / 2 + 1 + group.unreachable.size() - group.replicas;
  found.push_back({health_level::degraded,
                   unreachable_text(group.unreachable) +
                       ", so the metadata group has no majority; joins and moves wait",
                   start_text(group.unreachable, lacking) +
                       "; if the majority is lost for good, use " + recover_command(health)});
}

/// Reports a metadata group that needs attention although a majority runs, as after lost disks.
void add_metadata_findings(const cluster_health& health, std::vector<finding>& found) {
  const auto& group = health.metadata;
  if (group.replicas == 0 || group.has_lost_majority()) return;
  if (auto failed = explain_commit_failure(health, group.group, "the metadata group has"))
    return found.push_back(
        {health_level::degraded, failed->reason + "; joins and moves wait", failed->next_step});
  const auto behind = names_where(health, [&](std::size_t i) {
    const auto& replica = group.group.replicas[i];
    return replica.is_recovering || (replica.is_behind && replica.lag_entries > 0);
  });
  if (!group.controller.empty() && !behind.empty())
    found.push_back({health_level::degraded,
                     "the metadata group is not up to date on " + join_names(behind),
                     catch_up_advice});
  if (!group.controller.empty()) return;
  const auto is_starting_or_unknown = [](const node_health& each) {
    return each.status ? each.status->getUptimeMillis() < first_election_ms_max
                       : each.presence != node_presence::unreachable;
  };
  if (std::ranges::any_of(health.nodes, is_starting_or_unknown)) return;
  found.push_back({health_level::degraded, "the metadata group has no leader; joins and moves wait",
                   has_all_voters(group.group)
                       ? wait_advice
                       : "wait a few seconds; if a majority of the group has lost its disks, use " +
                             recover_command(health)});
}

void add_split_brains(const cluster_health& health, std::vector<finding>& found) {
  for (const auto& service : health.services) {
    if (!service.layout->has_holder()) continue;
    const auto active = names_where(health, [&](std::size_t i) {
      return service.partitions.front().replicas[i].role == message::Role::ACTIVE;
    });
    if (active.size() > 1)
      found.push_back({health_level::degraded,
                       service.layout->name + " is active on " + join_names(active) + " at once",
                       "repair the network between these nodes"});
  }
}

/// A name without backends comes first, but must not hide an unreachable name server.
void add_backend_findings(const cluster_health& health, std::vector<finding>& found) {
  const auto outages = backend_findings(health, health_level::unavailable);
  found.insert(found.begin(), outages.begin(), outages.end());
  std::ranges::move(backend_findings(health, health_level::degraded), std::back_inserter(found));
}

void add_lagging_replicas(const cluster_health& health, std::vector<finding>& found) {
  for (const auto& service : health.services) {
    const auto behind = names_where(health, [&](std::size_t i) {
      return std::ranges::any_of(service.partitions, [&](const partition_health& each) {
        return each.level != health_level::unavailable && each.replicas[i].is_behind;
      });
    });
    // A replica that has lost its data may wait for a departed replica, while the others serve.
    const bool may_be_stuck = std::ranges::any_of(service.partitions, [](const auto& each) {
      return each.departed > 0 && !can_rebuild(each);
    });
    if (!behind.empty())
      found.push_back(
          {health_level::degraded,
           fmt::format("{} is not up to date on {}", service.layout->name, join_names(behind)),
           may_be_stuck ? "wait for the replicas to catch up; if they wait for a node that has "
                          "left the cluster, run " +
                              recover_command(health)
                        : catch_up_advice});
  }
}

/// Adds the findings about the connections of `node` to the other nodes.
void add_link_findings(const cluster_health& health, const node_health& node,
                       std::vector<finding>& found) {
  const auto add = [&](std::string reason, std::string next_step) {
    found.push_back({health_level::degraded, std::move(reason), std::move(next_step)});
  };
  for (auto other : node.status->getNodes()) {
    if (found.size() >= findings_max) return;
    const std::string name = other.getName();
    const auto known = std::ranges::find(health.nodes, name, &node_health::name);
    const auto offset_ms = other.getClockOffsetMillis();
    if (other.getForeign().size() > 0)
      add(node.name + " rejects a foreign node named " + name + ": " + other.getForeign().cStr(),
          "correct the address or the data directory of " + name);
    else if (known != health.nodes.end() && known->is_member && known->status &&
             other.getState() != "alive")
      add(node.name + " receives no heartbeats from " + name,
          "check the network between " + node.name + " and " + name);
    if (name == node.name && (offset_ms > clock_skew_max_ms || offset_ms < -clock_skew_max_ms))
      add(fmt::format("the clock of {} is off by {:+.1f} s", name,
                      static_cast<double>(offset_ms) / 1000),
          "synchronize the clock of " + name);
  }
}

/// Returns the advice for a node at its memory limit, which names a large backlog.
std::string memory_advice(message::NodeStatus::Reader status) {
  constexpr std::uint64_t backlog_min = 1000;
  for (const auto outbox : status.getOutboxes())
    for (const auto each : outbox.getTypes())
      if (each.getCount() >= backlog_min && each.getKind() == "message")
        return fmt::format(
            "{0} messages {1} are waiting for {2}: if they are a runaway chain, run `pending park "
            "{2} {1} --discard`; otherwise delete records, raise memory_max, or add nodes",
            each.getCount(), each.getType().cStr(), each.getReceiver().cStr());
  return "delete records, raise memory_max, or add nodes";
}

/// Adds one finding for each missing step, which names the node with the most affected flows.
void add_missing_steps(const cluster_health& health, health_level level,
                       std::vector<finding>& found) {
  std::map<std::pair<std::string, std::string>, std::pair<std::uint64_t, std::string>> steps;
  for (const auto& node : health.nodes)
    for (const auto outbox : node.status.value_or(message::NodeStatus::Reader{}).getOutboxes())
      for (const auto each : outbox.getMissingSteps())
        if (auto& most = steps[{each.getEntity().cStr(), each.getStep().cStr()}];
            each.getFlows() > most.first)
          most = {each.getFlows(), node.name};
  for (const auto& [names, most] : steps) {
    const auto& [entity, step] = names;
    const auto& [count, node] = most;
    found.push_back(
        {level,
         fmt::format("the program of {} lacks the step {} of {}, which {} unfinished {}", node,
                     step, entity, count, count == 1 ? "flow needs" : "flows need"),
         fmt::format("finish the upgrade, declare a renamed step with .formerly(\"{1}\"), or run "
                     "`entities fail` for each key of `entities list {0} --needs-step {1}`",
                     entity, step)});
  }
}

/// Adds the pending work without a handler, or with `warnings` the standing rules and the stored
/// entities without a class. If the running programs differ, another node may know the type.
void add_entity_findings(const cluster_health& health, bool warnings, std::vector<finding>& found) {
  std::set<std::string> programs;
  for (const auto& node : health.nodes)
    if (node.status) programs.insert(node.status->getReceiversDigest());
  // Only a warning during a rolling upgrade, which may wait for a healthy cluster after each node.
  if (warnings == (programs.size() > 1))
    add_missing_steps(health, warnings ? health_level::healthy : health_level::degraded, found);
  const auto add = [&](std::string reason, std::string next_step) {
    if (std::ranges::count(found, reason, &finding::reason) == 0)
      found.push_back({warnings ? health_level::healthy : health_level::degraded, std::move(reason),
                       std::move(next_step)});
  };
  for (const auto& node : health.nodes)
    for (const auto outbox : node.status.value_or(message::NodeStatus::Reader{}).getOutboxes()) {
      for (const auto each : outbox.getTypes())
        if (const auto name =
                fmt::format("{} {}", each.getReceiver().cStr(), each.getType().cStr());
            !warnings && each.getUnknown() && programs.size() == 1)
          add("no running node has a handler for the pending work " + name,
              "restore the handler, or run `pending park " + name + "`");
      if (!warnings) continue;
      for (const auto each : outbox.getUnknownEntityTypes())
        if (programs.size() == 1)
          add(fmt::format("{} stores entities of the type {}, which no running node knows",
                          outbox.getService().cStr(), each.cStr()),
              "to use or erase them, register the type again");
      for (const auto each : outbox.getParkRules()) {
        const auto name =
            fmt::format("{}{}{}{}", each.getReceiver().cStr(), each.getType().size() > 0 ? " " : "",
                        each.getType().cStr(), key_option(each.getKey().cStr()));
        constexpr std::size_t shown_bytes_max = 256;  // A longer finding would be cut.
        name.size() <= shown_bytes_max
            ? add("the work for " + name + " is parked",
                  "run `pending unpark " + name + "` once the cause is fixed")
            : add(fmt::format("work for {} is parked", each.getReceiver().cStr()),
                  "`pending list` shows the rule; run `pending unpark` once the cause is fixed");
      }
    }
}

/// Adds the findings about the resources and the background work of `node`.
void add_resource_findings(const node_health& node, std::vector<finding>& found) {
  const auto add = [&](std::string reason, std::string next_step) {
    if (found.size() < findings_max)
      found.push_back({health_level::degraded, std::move(reason), std::move(next_step)});
  };
  const auto status = *node.status;
  bool is_disk_full = status.getDisk().getExhausted();
  for (auto service : status.getServices()) is_disk_full |= service.getDiskFull();
  if (is_disk_full)
    add("the disk of " + node.name + " is full, and the node rejects writes",
        "free some space, delete records, or add nodes");
  if (status.getMemory().getExhausted())
    add(node.name + " has reached its memory limit, and rejects writes that add data",
        memory_advice(status));
  if (status.getDescriptors().getExhausted())
    add(node.name + " has too many open files, and rejects connections",
        "close idle clients, or raise the limit on open files");
  if (const auto warning = status.getCertificate().getWarning(); warning.size() > 0)
    add("the certificate of " + node.name + " needs attention: " + warning.cStr(),
        "renew the certificate");
  if (const auto keys = status.getRestartKeys(); keys.size() > 0)
    add(fmt::format("{} needs a restart for the changed setting {}{}", node.name, keys[0].cStr(),
                    keys.size() > 1 ? fmt::format(" and {} more", keys.size() - 1) : ""),
        "restart " + node.name + ", and wait for /readyz before you restart the next node");
  for (auto outbox : status.getOutboxes())
    if (outbox.hasBlocked())
      add(fmt::format("messages of {} are waiting on {}: {}", outbox.getService().cStr(), node.name,
                      outbox.getBlocked().cStr()),
          "remove the obstacle, and the delivery resumes; `pending list` and `entities inspect` "
          "show the work");
  for (auto task : status.getParkedTasks())
    add(fmt::format("{} is parked on {} after two crashes", task.cStr(), node.name),
        "fix the task, then run dead-letters resume");
}

/// Adds the notices of all nodes that are warnings, or that are not.
void add_notices(const cluster_health& health, bool warnings, std::vector<finding>& found) {
  for (const auto& node : health.nodes)
    for (const auto each : node.status.value_or(message::NodeStatus::Reader{}).getNotices())
      if (each.getIsWarning() == warnings && found.size() < findings_max)
        found.push_back({warnings ? health_level::healthy : health_level::degraded,
                         each.getReason(), each.getNextStep()});
}

/// Reports one failed request of each node.
void add_failed_requests(const cluster_health& health, std::vector<finding>& found) {
  for (const auto& node : health.nodes) {
    if (!node.status || node.status->getFailing().size() == 0) continue;
    const auto first = node.status->getFailing()[0];
    found.push_back(
        {health_level::degraded,
         fmt::format("a request to {} through {} has just {}: {}", first.getName().cStr(),
                     node.name, first.getLacksRoom() ? "been refused" : "failed",
                     first.getError().cStr()),
         first.getLacksRoom() ? "reduce the load; `pending list` shows whether messages or "
                                "effects queue up, and for which receiver"
                              : "check the disks, the network and the load of the nodes"});
  }
}

/// Makes the verdict unavailable if a partition is unserved at every reporting node, although its
/// replicas seem to work. Takes the advice of the first finding, which may know the cause.
void add_unserved_partition(const cluster_health& health, std::vector<finding>& found) {
  if (found.empty() || found.front().level == health_level::unavailable) return;
  std::size_t reporters = 0;
  std::map<std::string, std::size_t> counts;
  for (const auto& node : health.nodes) {
    if (!node.status) continue;
    ++reporters;
    for (const auto each : node.status->getFailing())
      if (each.getUnserved()) ++counts[each.getName().cStr()];
  }
  for (const auto& [group, count] : counts) {
    if (count < reporters) continue;
    found.insert(found.begin(),
                 finding{health_level::unavailable,
                         "the writes to " + group + " get no response through any node",
                         found.front().next_step});
    return;
  }
}

/// Warns if processes outnumber the replicas that run handlers. Nodes on separate hosts get no
/// warning, because they add fault tolerance. A further process on a host adds only a core.
void add_idle_processes(const cluster_health& health, std::vector<finding>& found) {
  using kind = service_layout::kind;
  std::size_t partitions = 0;
  std::size_t executors = 0;
  for (const auto& [service, all] : health.services) {
    if (service->type == kind::stateless) return;  // Every process runs its handlers.
    if (service->has_holder()) continue;
    partitions += all.size();
    for (const auto& each : all)
      executors += service->type == kind::leader_follower ? 1 : each.voters;
  }
  if (partitions == 0 || executors >= health.processes) return;
  found.push_back(
      {health_level::healthy,
       fmt::format("the cluster has {} processes but {} partition{}, so at most {} of them can run "
                   "handlers",
                   health.processes, partitions, partitions == 1 ? "" : "s", executors),
       "restore a backup into a cluster with more partitions, or remove processes with `nodes "
       "remove` and lower --processes; http_threads uses more cores without more processes"});
}

finding healthy_finding(const cluster_health& health) {
  const auto count = std::ranges::count(health.nodes, true, &node_health::is_member);
  return {health_level::healthy,
          (count == 1 ? "the only node is up" : fmt::format("all {} nodes are up", count)) +
              ", and every service is available" +
              (health.moves == 0   ? ""
               : health.moves == 1 ? "; 1 replica is moving"
                                   : fmt::format("; {} replicas are moving", health.moves))};
}

}  // namespace

std::string join_names(const std::vector<std::string>& names, std::string_view conjunction) {
  std::string text;
  for (std::size_t i = 0; i < names.size(); ++i) {
    if (i > 0) text += i + 1 < names.size() ? ", " : fmt::format(" {} ", conjunction);
    text += names[i];
  }
  return text;
}

std::vector<finding> findings_of(const cluster_health& health) {
  if (std::ranges::none_of(health.nodes, [](const auto& each) { return each.status.has_value(); }))
    return {{health_level::unavailable, "no node responds",
             "start the nodes, or check their admin addresses and the network"}};
  std::vector<finding> found;
  add_outages(health, found);
  add_restore_or_freeze(health, found);
  add_metadata_majority(health, found);
  add_unreachable_nodes(health, found);
  add_backend_findings(health, found);
  add_split_brains(health, found);
  add_missing_standbys(health, found);
  add_entity_findings(health, false, found);
  // Causes come before their symptoms, such as a full disk before the replicas that lag.
  for (const auto& node : health.nodes)
    if (node.status) add_resource_findings(node, found);
  for (const auto& node : health.nodes)
    if (node.is_member && node.status) add_link_findings(health, node, found);
  add_metadata_findings(health, found);
  add_notices(health, false, found);
  add_lagging_replicas(health, found);
  for (const auto& node : health.nodes)
    if (node.is_member && node.presence == node_presence::silent)
      found.push_back({health_level::degraded,
                       "node " + node.name + " sends heartbeats, but does not report its status",
                       "check the load of " + node.name + " and the network to " + node.name});
  add_failed_requests(health, found);
  add_unserved_partition(health, found);
  // A drained node may be stopped, so the dial errors only add the causes.
  found.empty() ? found.push_back(healthy_finding(health)) : add_dial_errors(health, found);
  add_notices(health, true, found);
  std::ranges::move(backend_findings(health, health_level::healthy), std::back_inserter(found));
  add_entity_findings(health, true, found);
  add_idle_processes(health, found);
  withhold_recovery(health, found);
  found.resize(std::min(found.size(), findings_max));
  for (auto& each : found)
    for (auto* text : {&each.reason, &each.next_step})
      text->resize(std::min(text->size(), finding_bytes_max));
  return found;
}

void write_findings(message::ClusterStatus::Builder out, const cluster_health& health) {
  const auto found = findings_of(health);
  for (unsigned i = 0; auto each : out.initFindings(static_cast<unsigned>(found.size()))) {
    each.setLevel(name_of(found[i].level));
    each.setReason(found[i].reason);
    each.setNextStep(found[i++].next_step);
  }
  out.setVerdict(out.getFindings()[0]);
}

}  // namespace understudy
