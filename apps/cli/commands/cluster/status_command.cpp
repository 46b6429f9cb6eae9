#include "actors/admin/status/cluster_health.hpp"
#include "actors/admin/status/instance_status.hpp"
#include "actors/admin/status/partition_status.hpp"
#include "actors/replication/replica/reporting.hpp"
#include "apps/cli/cluster_status.hpp"
#include "apps/cli/command_table.hpp"
#include "apps/cli/commands/cluster_target.hpp"
#include "apps/cli/commands/table.hpp"
#include "runtime/core/json/json.hpp"
#include "runtime/node/cluster/view_codec.hpp"
#include "runtime/node/limits/memory_limit.hpp"

#include <capnp/message.h>
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstdio>
#include <map>
#include <set>
#include <utility>

namespace understudy {

namespace {

struct status_options {
  bool json = false;
  /// Prints one row per partition instead of one row per service and node.
  bool partitions = false;
};

using cluster_status = message::ClusterStatus;
using table = text_table;

std::string lag_of(cluster_status::Reader cluster, message::ServiceStatus::Reader status,
                   capnp::Text::Reader node) {
  if (status.getRole() == message::Role::PROXY) return "-";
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

const char* state_of(cluster_status::Node::Reader reachable) {
  return reachable.getStatus().getStoppingSinceMillis() == 0 ? "up" : "stopping";
}

/// A singleton and a virtual address have no log, and report no `acknowledge`.
void add_row(table& rows, cluster_status::Reader cluster, cluster_status::Node::Reader node,
             message::ServiceStatus::Reader status) {
  const bool has_log = status.hasAcknowledge();
  const auto figure = [has_log](std::uint64_t value) {
    return has_log ? std::to_string(value) : "-";
  };
  const bool needs_no_leader = status.getRole() == message::Role::PROXY ||
                               status.getCondition().getService() == service_state::SERVES;
  rows.push_back({node.getNode(), state_of(node), name_of(status),
                  std::string{role_name(status.getRole())}, epoch_of(status),
                  status.getLeader().size() > 0 ? status.getLeader().cStr()
                  : needs_no_leader             ? "-"
                                                : "none",
                  figure(status.getCommitIndex()), figure(status.getAppliedIndex()),
                  figure(status.getRecords()),
                  has_log ? lag_of(cluster, status, node.getNode()) : "-"});
}

/// Adds one row for all partitions of a service on `node`. The LAG column shows the maximum over
/// the partitions.
void add_summary_row(table& rows, cluster_status::Reader cluster, cluster_status::Node::Reader node,
                     message::ServiceStatus::Reader summary, std::string_view verb) {
  std::uint64_t lag = 0;
  for (auto other : cluster.getNodes())
    for (auto source : groups_of(other))
      if (source.getName() == summary.getName() && is_led_by(source, other.getNode()))
        for (auto replica : source.getReplicas())
          if (replica.getNode() == node.getNode()) lag = std::max(lag, replica.getLagEntries());
  auto role =
      fmt::format("{} {} of {}", verb, summary.getLeaderPartitions(), summary.getPartitions());
  if (summary.getStoredPartitions() < summary.getPartitions())
    role += fmt::format(", stores {}", summary.getStoredPartitions());
  rows.push_back({node.getNode(), state_of(node), summary.getName(), role, epoch_of(summary), "-",
                  std::to_string(summary.getCommitIndex()),
                  std::to_string(summary.getAppliedIndex()), std::to_string(summary.getRecords()),
                  std::to_string(lag)});
}

void add_rows(table& rows, const cluster_config& config, cluster_status::Reader cluster,
              cluster_status::Node::Reader node, bool partitions) {
  if (!node.getReachable()) {
    rows.push_back(
        {node.getNode(), node.getAccessDenied() ? "up" : "unreachable", node.getError()});
    return;
  }
  if (node.getStatus().getServices().size() == 0)
    rows.push_back({node.getNode(), state_of(node), ""});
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

/// Lists the holders of at least 1 MiB, as in " (records 140, replies 3)".
std::string memory_holders_text(message::NodeStatus::Usage::Reader memory) {
  std::vector<std::string> holders;
  for (auto each : memory.getHolders())
    if (const auto mebibytes = each.getBytes() >> 20)
      holders.push_back(fmt::format("{} {}", each.getName().cStr(), mebibytes));
  return holders.empty() ? "" : fmt::format(" ({})", fmt::join(holders, ", "));
}

/// Prints the memory use of all nodes in one line.
void print_memory(cluster_status::Reader cluster) {
  std::vector<std::string> uses;
  for (auto node : cluster.getNodes())
    if (const auto memory = node.getStatus().getMemory(); memory.getLimit() > 0)
      uses.push_back(fmt::format("{} {} of {}{}", node.getNode().cStr(), memory.getUsed() >> 20,
                                 mebibytes_text(memory.getLimit()), memory_holders_text(memory)));
  if (!uses.empty()) print_line("memory: {}", fmt::join(uses, ", "));
}

/// Prints one line with the round trips of all nodes, and one with their sync times.
void print_times(cluster_status::Reader cluster) {
  std::vector<std::string> round_trips, syncs;
  for (auto node : cluster.getNodes())
    for (auto each : node.getStatus().getNodes()) {
      if (each.getName() != node.getNode()) continue;
      const auto add = [&](std::vector<std::string>& line, std::uint32_t micros) {
        if (micros > 0)
          line.push_back(fmt::format("{} {:.1f} ms", each.getName().cStr(), micros / 1000.0));
      };
      add(round_trips, each.getTimes().getRoundTripMicros());
      add(syncs, each.getTimes().getSyncMicros());
    }
  if (!round_trips.empty())
    print_line("round trip to a majority: {}", fmt::join(round_trips, ", "));
  if (!syncs.empty()) print_line("sync time: {}", fmt::join(syncs, ", "));
}

void print_backends(cluster_status::Reader cluster) {
  table rows{{"NODE", "BACKEND", "STATE", "LOCAL", "UP", "DOWN", "REASON"}};
  for (auto node : cluster.getNodes())
    for (auto status : node.getStatus().getBackends())
      rows.push_back({node.getNode(), status.getName(), status.getState(), status.getLocal(),
                      std::to_string(status.getVotesUp()), std::to_string(status.getVotesDown()),
                      status.getReason()});
  if (rows.size() == 1) return;
  print_line("");
  print(rows);
}

void print_instances(cluster_status::Reader cluster) {
  std::vector<std::string> names;
  std::vector<message::NodeStatus::Reader> statuses;
  for (auto node : cluster.getNodes()) {
    names.push_back(node.getNode());
    if (node.getReachable()) statuses.push_back(node.getStatus());
  }
  table rows{{"ACTOR", "NODE", "HEALTH", "SHARE"}};
  for (const auto& each : summarize_instances(names, statuses))
    rows.push_back({each.actor, each.node, each.health, fmt::format("{:.0f} %", each.percent)});
  if (rows.size() == 1) return;
  print_line("");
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

void print_outboxes(cluster_status::Reader cluster) {
  std::vector<message::NodeStatus::Reader> statuses;
  std::set<std::string> services;
  for (auto node : cluster.getNodes()) {
    statuses.push_back(node.getStatus());
    for (auto outbox : node.getStatus().getOutboxes()) services.insert(outbox.getService());
  }
  for (const auto& name : services) {
    capnp::MallocMessageBuilder arena;
    auto sum = arena.initRoot<message::NodeStatus::Outbox>();
    sum_outboxes(statuses, name, sum);
    print_line("{}: {} messages in the outbox (oldest {} ms), {} timers, {} dead letters", name,
               sum.getMessages(), sum.getOldestMillis(), sum.getTimers(), sum.getDeadLetters());
    if (sum.getKeptReplies() > 0)
      print_line("  {} late replies are kept ({} bytes)", sum.getKeptReplies(),
                 sum.getKeptReplyBytes());
    std::vector<std::string> largest;
    for (const auto each : sum.getTypes().asReader())
      if (largest.size() < 5)
        largest.push_back(fmt::format("{} {} to {} ({})", each.getCount(), each.getType().cStr(),
                                      each.getReceiver().cStr(), each.getKind().cStr()));
    if (!largest.empty())
      print_line("  largest backlogs: {}; see `pending list`", fmt::join(largest, ", "));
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
    print_line("{} on {}", name.empty() ? "no version" : "version " + name, fmt::join(nodes, ", "));
}

/// Prints for each node whether the node holds the virtual IPs, and the reason.
void print_addresses(cluster_status::Reader cluster) {
  for (auto node : cluster.getNodes())
    for (auto status : node.getStatus().getServices()) {
      if (status.getAddresses().size() == 0) continue;
      const bool holds = status.getRole() == message::Role::ACTIVE;
      print_line("{}: {} {} {}: {}", status.getName().cStr(), node.getNode().cStr(),
                 holds ? "holds" : "does not hold",
                 fmt::join(read_names(status.getAddresses()), ", "), status.getReason().cStr());
    }
}

/// Prints the findings after the first, which the verdict states. A next step that has been printed
/// is not repeated.
void print_further_findings(cluster_status::Reader cluster) {
  std::set<std::string> steps;
  const auto found = cluster.getFindings();
  for (unsigned i = 0; i < found.size(); ++i) {
    const auto each = found[i];
    const bool has_new_step = steps.insert(each.getNextStep()).second;
    if (i == 0) continue;
    print_line("{}{}{}{}", each.getLevel() == "healthy" ? "warning: " : "", each.getReason().cStr(),
               has_new_step ? "; next step: " : "", has_new_step ? each.getNextStep().cStr() : "");
  }
}

void print_table(const cluster_config& config, cluster_status::Reader cluster, bool partitions) {
  table rows{{"NODE", "STATE", "SERVICE", "ROLE", "EPOCH", "LEADER", "COMMITTED", "APPLIED",
              "RECORDS", "LAG"}};
  for (auto node : cluster.getNodes()) add_rows(rows, config, cluster, node, partitions);
  const auto verdict = cluster.getVerdict();
  print_line("cluster {}", cluster.getCluster().cStr());
  print_line("{}: {}", verdict.getLevel().cStr(), verdict.getReason().cStr());
  if (verdict.getNextStep().size() > 0) print_line("next step: {}", verdict.getNextStep().cStr());
  print(rows);
  print_further_findings(cluster);
  print_application_versions(cluster);
  print_memory(cluster);
  print_times(cluster);
  print_addresses(cluster);
  print_losses(cluster);
  print_outboxes(cluster);
  print_instances(cluster);
  print_backends(cluster);
}

/// Prints the status of every node. Returns exit_failed if no node is reachable or a service is
/// unavailable.
int show_status(const discovered_cluster& found, const status_options& options) {
  capnp::MallocMessageBuilder arena;
  auto built = arena.initRoot<cluster_status>();
  collect_cluster_status(found, built);
  const auto cluster = built.asReader();
  bool any_reached = false;
  std::string refusal;
  for (auto node : cluster.getNodes()) {
    any_reached = any_reached || node.getReachable();
    if (node.getAccessDenied()) refusal = node.getError().cStr();
  }
  if (options.json)
    print_document(to_json_document(cluster));
  else if (!any_reached && !refusal.empty())
    print_line(stderr, "{}", refusal);
  else
    print_table(found.config, cluster, options.partitions);
  return cluster.getVerdict().getLevel() == "unavailable" ? exit_failed : exit_ok;
}

}  // namespace

void define_status_command(const cli_context& context) {
  const auto options = std::make_shared<status_options>();
  auto* command = context.parser.add_command("status", "Show the status of every node");
  command->add_flag("--json", options->json, "Print JSON");
  command->add_flag("--partitions", options->partitions, "Print one row per partition");
  command->footer("The exit code is 0 if every service is available, otherwise 1.");
  set_cluster_action(context, command, [options](const discovered_cluster& found) {
    return show_status(found, *options);
  });
}

}  // namespace understudy
