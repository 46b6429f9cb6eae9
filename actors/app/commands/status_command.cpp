#include "actors/app/admin/json.hpp"
#include "actors/app/commands/commands.hpp"
#include "actors/app/commands/table.hpp"
#include "actors/app/status/cluster_view.hpp"
#include "actors/app/status/partition_status.hpp"
#include "runtime/node/wall_clocks.hpp"

#include <capnp/message.h>
#include <fmt/format.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <set>

namespace us {

namespace {

using cluster_status = message::ClusterStatus;
using table = text_table;

std::string lag_of(cluster_status::Reader cluster, message::ServiceStatus::Reader seen,
                   capnp::Text::Reader node) {
  for (const auto* has_none : {"active", "passive", "no owner"})
    if (seen.getRole() == has_none) return "-";
  auto leader = leader_of(cluster, seen.getName().cStr(), seen.getPartition());
  if (!leader) return "?";
  std::optional<std::uint64_t> lag;
  bool waited_for = true;
  const auto ask = [&](message::ServiceStatus::Reader by) {
    for (auto replica : by.getReplicas())
      if (replica.getNode() == node) {
        lag = std::max(lag.value_or(0), replica.getLagEntries());
        waited_for = waited_for && (by.getAcknowledge() != "all" || replica.getInSync());
      }
  };
  ask(*leader);
  // Where several lead, each knows what the others lack of it.
  for (auto other : cluster.getNodes())
    for (auto by : groups_of(other))
      if (is_led_by(by, other.getNode()) && by.getName() == seen.getName() &&
          by.getPartition() == seen.getPartition() && by.getEpoch() == leader->getEpoch())
        ask(by);
  if (lag) return std::to_string(*lag) + (waited_for ? "" : ", not in sync");
  return leader->getLeader() == node ? "-" : "?";
}

std::string name_of(message::ServiceStatus::Reader seen) {
  return group_name(seen.getName().cStr(), {seen.getPartition(), seen.getPartitions()});
}

/// Where nobody is elected, there is none.
std::string epoch_of(message::ServiceStatus::Reader seen) {
  return seen.getEpoch() == 0 ? "-" : std::to_string(seen.getEpoch());
}

void add_row(table& rows, cluster_status::Reader cluster, cluster_status::Node::Reader node,
             message::ServiceStatus::Reader seen) {
  rows.push_back({node.getNode(), "up", name_of(seen), seen.getRole(), epoch_of(seen),
                  seen.getLeader().size() == 0 ? "none" : std::string{seen.getLeader()},
                  std::to_string(seen.getCommitIndex()), std::to_string(seen.getAppliedIndex()),
                  std::to_string(seen.getRecords()), lag_of(cluster, seen, node.getNode())});
}

/// A node's replicas of all partitions together. Their lag is the longest.
void add_sum(table& rows, cluster_status::Reader cluster, cluster_status::Node::Reader node,
             message::ServiceStatus::Reader sum, std::string_view verb) {
  std::uint64_t lag = 0;
  for (auto seen : sum.getEach())
    if (auto leader = leader_of(cluster, sum.getName().cStr(), seen.getPartition()))
      for (auto replica : leader->getReplicas())
        if (replica.getNode() == node.getNode()) lag = std::max(lag, replica.getLagEntries());
  rows.push_back({node.getNode(), "up", sum.getName(),
                  fmt::format("{} {} of {}", verb, sum.getLed(), sum.getPartitions()),
                  epoch_of(sum), "-", std::to_string(sum.getCommitIndex()),
                  std::to_string(sum.getAppliedIndex()), std::to_string(sum.getRecords()),
                  std::to_string(lag)});
}

void add_rows(table& rows, const cluster_config& config, cluster_status::Reader cluster,
              cluster_status::Node::Reader node, bool partitions) {
  if (!node.getReachable()) {
    rows.push_back({node.getNode(), "unreachable", node.getError()});
    return;
  }
  if (node.getStatus().getServices().size() == 0) rows.push_back({node.getNode(), "up", ""});
  for (auto service : node.getStatus().getServices()) {
    if (service.getPartitions() <= 1)
      add_row(rows, cluster, node, service);
    else if (!partitions)
      add_sum(rows, cluster, node, service, words_of(config, service.getName().cStr()).leads);
    else
      for (auto seen : service.getEach()) add_row(rows, cluster, node, seen);
  }
}

void print_nobody(const cluster_config& config, cluster_status::Reader cluster) {
  constexpr std::size_t shown = 16;
  for (const auto& service : config.services) {
    if (service.partitions <= 1) continue;
    std::string names;
    std::size_t count = 0;
    for (std::uint32_t i = 0; i < service.partitions; ++i)
      if (!leader_of(cluster, service.name, i) && ++count <= shown)
        names += (names.empty() ? "" : ", ") + std::to_string(i);
    if (count > 0)
      fmt::print("{}: nobody {} {} of {} partitions: {}{}\n", service.name,
                 words_of(config, service.name).leads, count, service.partitions, names,
                 count > shown ? ", ..." : "");
  }
}

/// What the nodes know of why a group does not go on. One that leads it, or would, knows most.
void print_unavailable_reasons(const cluster_config& config, cluster_status::Reader cluster) {
  std::set<std::string> told;
  std::set<std::string> told_best;
  for (auto node : cluster.getNodes())
    for (auto seen : groups_of(node)) {
      const std::string name = seen.getName();
      if (config.find_service(name) == nullptr || seen.getReason().size() == 0) continue;
      if (is_led_by(seen, node.getNode()) || seen.getRole() == "candidate")
        told_best.insert(seen.getReason());
      else if (!leader_of(cluster, name, seen.getPartition()))
        told.insert(name + ": " + seen.getReason().cStr());
    }
  for (const auto& each : told_best.empty() ? told : told_best) fmt::print("{}\n", each);
}

/// It refuses what another node's disk could take.
void print_full_disks(cluster_status::Reader cluster) {
  for (auto node : cluster.getNodes())
    for (auto seen : node.getStatus().getServices())
      if (seen.getDiskFull())
        fmt::print("{}: the disk of {} is full: free some space, or delete records\n",
                   seen.getName().cStr(), node.getNode().cStr());
}

void print_backends(cluster_status::Reader cluster) {
  table rows{{"NODE", "BACKEND", "STATE", "CHECKED", "UP", "DOWN", "WHY"}};
  for (auto node : cluster.getNodes())
    for (auto seen : node.getStatus().getBackends())
      rows.push_back({node.getNode(), seen.getName(), seen.getState(), seen.getOwn(),
                      std::to_string(seen.getVotesUp()), std::to_string(seen.getVotesDown()),
                      seen.getReason()});
  if (rows.size() == 1) return;
  fmt::print("\n");
  print(rows);
}

void print_losses(cluster_status::Reader cluster) {
  for (auto node : cluster.getNodes())
    for (auto seen : node.getStatus().getServices())
      if (seen.getLosses() + seen.getLossesUnacknowledged() > 0)
        fmt::print(
            "the loss journal of {} for {}: {} acknowledged, {} unacknowledged; list it with "
            "losses --data\n",
            node.getNode().cStr(), seen.getName().cStr(), seen.getLosses(),
            seen.getLossesUnacknowledged());
}

/// Nodes of other clusters that have, or are reached at, the address of one of this.
void print_foreign_nodes(cluster_status::Reader cluster) {
  for (auto node : cluster.getNodes())
    for (auto peer : node.getStatus().getNodes())
      if (peer.getForeign().size() > 0)
        fmt::print("{} refuses a stranger named {}: {}\n", node.getNode().cStr(),
                   peer.getName().cStr(), peer.getForeign().cStr());
}

/// Each node says it of itself.
void print_clocks(cluster_status::Reader cluster) {
  for (auto node : cluster.getNodes())
    for (auto seen : node.getStatus().getNodes()) {
      const auto ahead = seen.getClockAheadMillis();
      if (seen.getName() != node.getNode() || std::abs(ahead) <= clock_off_max_ms) continue;
      fmt::print("the clock of {} is {:.1f} s {} the other nodes' clocks\n", node.getNode().cStr(),
                 static_cast<double>(std::abs(ahead)) / 1000, ahead > 0 ? "ahead of" : "behind");
    }
}

/// Where virtual addresses are, and why they are nowhere.
void print_addresses(cluster_status::Reader cluster) {
  for (auto node : cluster.getNodes())
    for (auto seen : node.getStatus().getServices()) {
      if (seen.getAddresses().size() == 0) continue;
      std::string addresses;
      for (auto each : seen.getAddresses())
        addresses += (addresses.empty() ? "" : ", ") + std::string{each};
      const bool holds = seen.getRole() == "active";
      fmt::print("{}: {} {} {}: {}\n", seen.getName().cStr(), node.getNode().cStr(),
                 holds ? "holds" : "does not hold", addresses, seen.getReason().cStr());
    }
}

/// Over the names of those that execute the services' requests, in the words of their patterns.
std::string column_of(const cluster_config& config) {
  std::set<std::string_view> words;
  for (const auto& service : config.services)
    words.insert(traits_of(service.replication).words.column);
  std::string text;
  for (const auto word : words) text.append(text.empty() ? "" : "/").append(word);
  return text.empty() ? "LEADER" : text;
}

void print_table(const cluster_config& config, cluster_status::Reader cluster, bool partitions) {
  table rows{{"NODE", "STATE", "SERVICE", "ROLE", "EPOCH", column_of(config), "COMMITTED",
              "APPLIED", "RECORDS", "LAG"}};
  for (auto node : cluster.getNodes()) add_rows(rows, config, cluster, node, partitions);
  fmt::print("cluster {}\n", cluster.getCluster().cStr());
  print(rows);
  print_nobody(config, cluster);
  print_unavailable_reasons(config, cluster);
  print_full_disks(cluster);
  print_foreign_nodes(cluster);
  print_clocks(cluster);
  print_addresses(cluster);
  print_losses(cluster);
  print_backends(cluster);
}

}  // namespace

int show_status(const cluster_config& config, const status_choice& choice) {
  capnp::MallocMessageBuilder memory;
  auto cluster = memory.initRoot<cluster_status>();
  collect_cluster_status(config, cluster);
  if (choice.json)
    fmt::print("{}\n", to_json(cluster.asReader()));
  else
    print_table(config, cluster.asReader(), choice.partitions);
  bool any_reached = false;
  for (auto node : cluster.asReader().getNodes()) any_reached = any_reached || node.getReachable();
  if (!any_reached) return exit_failed;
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

}  // namespace us
