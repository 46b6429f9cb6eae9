#include "actors/replica/reporting.hpp"
#include "actors/status/cluster_status.hpp"
#include "actors/status/partition_status.hpp"
#include "actors/status/verdict.hpp"
#include "apps/cli/commands/commands.hpp"
#include "apps/cli/commands/table.hpp"
#include "runtime/json/json.hpp"
#include "runtime/node/memory_limit.hpp"
#include "runtime/node/wall_clocks.hpp"

#include <capnp/message.h>
#include <fmt/format.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <map>
#include <set>

namespace understudy {

namespace {

using cluster_status = message::ClusterStatus;
using table = text_table;

std::string lag_of(cluster_status::Reader cluster, message::ServiceStatus::Reader status,
                   capnp::Text::Reader node) {
  for (const auto role_without_lag :
       {message::Role::ACTIVE, message::Role::PASSIVE, message::Role::PROXY})
    if (status.getRole() == role_without_lag) return "-";
  auto leader = leader_of(cluster, status.getName().cStr(), status.getPartition());
  if (!leader) return "?";
  std::optional<std::uint64_t> lag;
  bool waited_for = true;
  const auto add_lag = [&](message::ServiceStatus::Reader source) {
    for (auto replica : source.getReplicas())
      if (replica.getNode() == node) {
        lag = std::max(lag.value_or(0), replica.getLagEntries());
        waited_for = waited_for && (source.getAcknowledge() != "all" || replica.getInSync());
      }
  };
  add_lag(*leader);
  // With several leaders, each leader reports how far the other replicas lag behind its own writes.
  for (auto other : cluster.getNodes())
    for (auto source : groups_of(other))
      if (is_led_by(source, other.getNode()) && source.getName() == status.getName() &&
          source.getPartition() == status.getPartition() && source.getEpoch() == leader->getEpoch())
        add_lag(source);
  if (lag) return std::to_string(*lag) + (waited_for ? "" : ", not in sync");
  return leader->getLeader() == node ? "-" : "?";
}

std::string name_of(message::ServiceStatus::Reader status) {
  return group_name(status.getName().cStr(), {status.getPartition(), status.getPartitions()});
}

/// Formats the epoch. Returns "-" for epoch 0, which replication patterns without elections report.
std::string epoch_of(message::ServiceStatus::Reader status) {
  return status.getEpoch() == 0 ? "-" : std::to_string(status.getEpoch());
}

void add_row(table& rows, cluster_status::Reader cluster, cluster_status::Node::Reader node,
             message::ServiceStatus::Reader status) {
  rows.push_back({node.getNode(), "up", name_of(status), std::string{role_name(status.getRole())},
                  epoch_of(status),
                  status.getLeader().size() > 0              ? status.getLeader().cStr()
                  : status.getRole() == message::Role::PROXY ? "-"
                                                             : "none",
                  std::to_string(status.getCommitIndex()), std::to_string(status.getAppliedIndex()),
                  std::to_string(status.getRecords()), lag_of(cluster, status, node.getNode())});
}

/// Adds one row for all partitions of a service on `node`. The LAG column shows the maximum over
/// the partitions.
void add_summary_row(table& rows, cluster_status::Reader cluster, cluster_status::Node::Reader node,
                     message::ServiceStatus::Reader summary, std::string_view verb) {
  std::uint64_t lag = 0;
  for (auto status : summary.getPerPartition())
    if (auto leader = leader_of(cluster, summary.getName().cStr(), status.getPartition()))
      for (auto replica : leader->getReplicas())
        if (replica.getNode() == node.getNode()) lag = std::max(lag, replica.getLagEntries());
  auto role =
      fmt::format("{} {} of {}", verb, summary.getLeaderPartitions(), summary.getPartitions());
  if (summary.getStoredPartitions() < summary.getPartitions())
    role += fmt::format(", stores {}", summary.getStoredPartitions());
  rows.push_back({node.getNode(), "up", summary.getName(), role, epoch_of(summary), "-",
                  std::to_string(summary.getCommitIndex()),
                  std::to_string(summary.getAppliedIndex()), std::to_string(summary.getRecords()),
                  std::to_string(lag)});
}

bool has_denied_access(cluster_status::Node::Reader node) {
  return node.getError().startsWith(access_denied_prefix);
}

void add_rows(table& rows, const cluster_config& config, cluster_status::Reader cluster,
              cluster_status::Node::Reader node, bool partitions) {
  if (!node.getReachable()) {
    rows.push_back(
        {node.getNode(), has_denied_access(node) ? "up" : "unreachable", node.getError()});
    return;
  }
  if (node.getStatus().getServices().size() == 0) rows.push_back({node.getNode(), "up", ""});
  for (auto service : node.getStatus().getServices()) {
    if (service.getPartitions() <= 1)
      add_row(rows, cluster, node, service);
    else if (!partitions)
      add_summary_row(rows, cluster, node, service,
                      vocabulary_of(config, service.getName().cStr()).leader_verb);
    else
      for (auto status : service.getPerPartition()) add_row(rows, cluster, node, status);
  }
}

void print_leaderless_partitions(const cluster_config& config, cluster_status::Reader cluster) {
  constexpr std::size_t listed_max = 16;
  for (const auto& service : config.services) {
    if (service.partitions <= 1) continue;
    std::string names;
    std::size_t count = 0;
    for (std::uint32_t i = 0; i < service.partitions; ++i)
      if (!leader_of(cluster, service.name, i) && ++count <= listed_max)
        names += (names.empty() ? "" : ", ") + std::to_string(i);
    if (count > 0)
      fmt::print("{}: no node {} {} of {} partitions: {}{}\n", service.name,
                 vocabulary_of(config, service.name).leader_verb, count, service.partitions, names,
                 count > listed_max ? ", ..." : "");
  }
}

/// Prints the reported reasons why groups are unavailable. Prefers the reasons of leaders and
/// candidates, which have the most information.
void print_unavailable_reasons(const cluster_config& config, cluster_status::Reader cluster) {
  std::set<std::string> follower_reasons;
  std::set<std::string> leader_reasons;
  for (auto node : cluster.getNodes())
    for (auto status : groups_of(node)) {
      const std::string name = status.getName();
      if (config.find_service(name) == nullptr || status.getReason().size() == 0) continue;
      if (is_led_by(status, node.getNode()) || status.getRole() == message::Role::CANDIDATE)
        leader_reasons.insert(status.getReason());
      else if (!leader_of(cluster, name, status.getPartition()))
        follower_reasons.insert(name + ": " + status.getReason().cStr());
    }
  for (const auto& each : leader_reasons.empty() ? follower_reasons : leader_reasons)
    print_line("{}", each);
}

/// Prints the nodes whose disk is full. Such a node rejects writes even if the other nodes have
/// space.
void print_full_disks(cluster_status::Reader cluster) {
  for (auto node : cluster.getNodes())
    for (auto status : node.getStatus().getServices())
      if (status.getDiskFull())
        print_line("{}: the disk of {} is full: free some space, or delete records",
                   status.getName().cStr(), node.getNode().cStr());
}

/// Prints the memory use of all nodes in one line, and a line for each node at its limit.
void print_memory(cluster_status::Reader cluster) {
  std::vector<std::string> uses;
  for (auto node : cluster.getNodes())
    if (const auto memory = node.getStatus().getMemory(); memory.getLimit() > 0)
      uses.push_back(fmt::format("{} {} of {}", node.getNode().cStr(), memory.getUsed() >> 20,
                                 mebibytes_text(memory.getLimit())));
  if (!uses.empty()) fmt::print("memory: {}\n", fmt::join(uses, ", "));
  for (auto node : cluster.getNodes())
    if (node.getStatus().getMemory().getExhausted())
      print_line("{} has reached its memory limit: delete records, or raise memory_max",
                 node.getNode().cStr());
}

void print_backends(cluster_status::Reader cluster) {
  table rows{{"NODE", "BACKEND", "STATE", "LOCAL", "UP", "DOWN", "REASON"}};
  for (auto node : cluster.getNodes())
    for (auto status : node.getStatus().getBackends())
      rows.push_back({node.getNode(), status.getName(), status.getState(), status.getLocal(),
                      std::to_string(status.getVotesUp()), std::to_string(status.getVotesDown()),
                      status.getReason()});
  if (rows.size() == 1) return;
  fmt::print("\n");
  print(rows);
}

void print_losses(cluster_status::Reader cluster) {
  for (auto node : cluster.getNodes())
    for (auto status : node.getStatus().getServices())
      if (status.getLostWrites() + status.getLostWritesUnacknowledged() > 0)
        print_line(
            "the loss journal of {} for {}: {} acknowledged, {} unacknowledged; list it with "
            "losses --data",
            node.getNode().cStr(), status.getName().cStr(), status.getLostWrites(),
            status.getLostWritesUnacknowledged());
}

/// Prints the background work of each service as the node with the oldest message sees it, and
/// every obstacle that any node reports.
void print_outboxes(cluster_status::Reader cluster) {
  std::map<std::string, message::NodeStatus::Outbox::Reader> worst;
  std::set<std::string> obstacles;
  for (auto node : cluster.getNodes()) {
    for (auto outbox : node.getStatus().getOutboxes()) {
      auto& shown = worst.try_emplace(outbox.getService(), outbox).first->second;
      if (outbox.getOldestMillis() > shown.getOldestMillis()) shown = outbox;
      if (outbox.hasBlocked())
        obstacles.insert(fmt::format("messages of {} are waiting: {}", outbox.getService().cStr(),
                                     outbox.getBlocked().cStr()));
    }
    for (auto parked : node.getStatus().getParkedTasks())
      obstacles.insert(fmt::format(
          "{} is parked after two crashes; fix it, then run dead-letters resume", parked.cStr()));
  }
  for (const auto& [name, outbox] : worst)
    fmt::print("{}: {} messages in the outbox (oldest {} ms), {} timers, {} dead letters\n", name,
               outbox.getMessages(), outbox.getOldestMillis(), outbox.getTimers(),
               outbox.getDeadLetters());
  for (const auto& each : obstacles) print_line("{}", each);
}

/// Prints the foreign nodes: nodes of another cluster that use the name or address of a node of
/// this cluster.
void print_foreign_nodes(cluster_status::Reader cluster) {
  for (auto node : cluster.getNodes())
    for (auto peer : node.getStatus().getNodes())
      if (peer.getForeign().size() > 0)
        print_line("{} rejects a foreign node named {}: {}", node.getNode().cStr(),
                   peer.getName().cStr(), peer.getForeign().cStr());
}

/// Prints why nodes cannot connect to their peers. Nodes that report the same error share a line.
void print_dial_errors(cluster_status::Reader cluster) {
  std::map<std::string, std::string> reporters;
  for (auto node : cluster.getNodes())
    for (auto peer : node.getStatus().getNodes()) {
      if (!peer.hasDialError()) continue;
      auto& names =
          reporters[fmt::format("{} at {}", peer.getName().cStr(), peer.getDialError().cStr())];
      names += (names.empty() ? "" : ", ") + std::string{node.getNode()};
    }
  for (const auto& [error, names] : reporters) print_line("{} cannot reach {}", names, error);
}

/// Prints the nodes with excessive clock skew, using the offset that each node reports for its own
/// clock.
void print_clock_offsets(cluster_status::Reader cluster) {
  for (auto node : cluster.getNodes())
    for (auto status : node.getStatus().getNodes()) {
      const auto offset_ms = status.getClockOffsetMillis();
      if (status.getName() != node.getNode() || std::abs(offset_ms) <= clock_skew_max_ms) continue;
      print_line("the clock of {} is {:.1f} s {} the other nodes' clocks", node.getNode().cStr(),
                 static_cast<double>(std::abs(offset_ms)) / 1000,
                 offset_ms > 0 ? "ahead of" : "behind");
    }
}

/// Prints the version of the program on each node, which shows the progress of an upgrade.
void print_application_versions(cluster_status::Reader cluster) {
  std::map<std::string, std::vector<std::string>> nodes_by_version;
  for (auto node : cluster.getNodes())
    if (node.getReachable())
      nodes_by_version[node.getStatus().getApplicationVersion()].push_back(node.getNode());
  if (nodes_by_version.size() == 1 && nodes_by_version.contains("")) return;
  for (const auto& [name, nodes] : nodes_by_version)
    fmt::print("{} on {}\n", name.empty() ? "no version" : "version " + name,
               fmt::join(nodes, ", "));
}

void print_certificate_warnings(cluster_status::Reader cluster) {
  for (auto node : cluster.getNodes())
    if (const auto warning = node.getStatus().getCertificate().getWarning(); warning.size() > 0)
      print_line("the certificate of {}: {}", node.getNode().cStr(), warning.cStr());
}

/// Prints for each node whether the node holds the virtual IPs, and the reason.
void print_addresses(cluster_status::Reader cluster) {
  for (auto node : cluster.getNodes())
    for (auto status : node.getStatus().getServices()) {
      if (status.getAddresses().size() == 0) continue;
      std::string addresses;
      for (auto each : status.getAddresses())
        addresses += (addresses.empty() ? "" : ", ") + std::string{each};
      const bool holds = status.getRole() == message::Role::ACTIVE;
      print_line("{}: {} {} {}: {}", status.getName().cStr(), node.getNode().cStr(),
                 holds ? "holds" : "does not hold", addresses, status.getReason().cStr());
    }
}

/// Returns the heading of the leader column, which combines the labels of the configured
/// replication patterns.
std::string leader_column_title(const cluster_config& config) {
  std::set<std::string_view> titles;
  for (const auto& service : config.services)
    titles.insert(traits_of(service.replication).labels.leader_column);
  std::string text;
  for (const auto title : titles) text.append(text.empty() ? "" : "/").append(title);
  return text.empty() ? "LEADER" : text;
}

/// Returns the verdict that the dashboard also shows.
finding verdict_of(const cluster_config& config, const view_ptr& view,
                   cluster_status::Reader cluster) {
  std::vector<node_observation> observations;
  for (auto node : cluster.getNodes()) {
    if (config.find_node(node.getNode().cStr())->admin.port == 0) continue;  // Was not asked.
    observations.push_back({node.getNode()});
    if (node.getReachable()) observations.back().status = node.getStatus();
  }
  auto layout = layout_of(config);
  layout.adopt(view);
  return findings_of(assess_cluster(layout, observations)).front();
}

void print_table(const cluster_config& config, cluster_status::Reader cluster,
                 const finding& verdict, bool partitions) {
  table rows{{"NODE", "STATE", "SERVICE", "ROLE", "EPOCH", leader_column_title(config), "COMMITTED",
              "APPLIED", "RECORDS", "LAG"}};
  for (auto node : cluster.getNodes()) add_rows(rows, config, cluster, node, partitions);
  print_line("cluster {}", cluster.getCluster().cStr());
  print_line("{}: {}", name_of(verdict.level), verdict.reason);
  if (!verdict.next_step.empty()) print_line("next step: {}", verdict.next_step);
  print(rows);
  print_application_versions(cluster);
  print_leaderless_partitions(config, cluster);
  print_unavailable_reasons(config, cluster);
  print_memory(cluster);
  print_full_disks(cluster);
  print_dial_errors(cluster);
  print_foreign_nodes(cluster);
  print_clock_offsets(cluster);
  print_certificate_warnings(cluster);
  print_addresses(cluster);
  print_losses(cluster);
  print_outboxes(cluster);
  print_backends(cluster);
}

}  // namespace

int show_status(const cluster_config& config, const view_ptr& view, const status_options& options) {
  capnp::MallocMessageBuilder arena;
  auto cluster = arena.initRoot<cluster_status>();
  collect_cluster_status(config, cluster);
  bool any_reached = false;
  std::string refusal;
  for (auto node : cluster.asReader().getNodes()) {
    any_reached = any_reached || node.getReachable();
    if (has_denied_access(node)) refusal = node.getError().cStr();
  }
  const auto verdict = verdict_of(config, view, cluster.asReader());
  if (options.json)
    fmt::print("{}\n", to_json(cluster.asReader()));
  else if (!any_reached && !refusal.empty())
    fmt::print(stderr, "{}\n", printable(refusal));
  else
    print_table(config, cluster.asReader(), verdict, options.partitions);
  if (verdict.level == health_level::unavailable) return exit_failed;
  const auto has_leader = [&](const std::string& name, std::uint32_t partition = 0) {
    return leader_of(cluster.asReader(), name, partition).has_value();
  };
  for (const auto& service : config.services)
    for (std::uint32_t i = 0; i < service.partitions; ++i)
      if (!has_leader(service.name, i)) return exit_failed;
  for (const auto& singleton : config.singletons)
    if (!has_leader(singleton.name)) return exit_failed;
  return exit_ok;
}

}  // namespace understudy
