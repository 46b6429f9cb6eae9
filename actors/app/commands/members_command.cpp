#include "actors/app/admin/json.hpp"
#include "actors/app/commands/commands.hpp"
#include "actors/app/commands/node_call.hpp"
#include "actors/app/commands/table.hpp"
#include "actors/app/status/cluster_view.hpp"
#include "runtime/config/command_line.hpp"

#include <capnp/message.h>

#include <algorithm>
#include <cstdio>
#include <map>
#include <optional>
#include <string_view>

namespace us {

namespace {

/// The one that is meant; empty: none, or several.
std::string service_of(const cluster_config& config, const members_options& choice) {
  if (!choice.service.empty()) return choice.service;
  std::string found;
  for (const auto& service : config.services) {
    if (service.replication == replication_pattern::none) continue;
    if (!found.empty()) return {};
    found = service.name;
  }
  return found;
}

using service_reader = message::ServiceStatus::Reader;

/// What any node says of a group that knows its members.
std::optional<service_reader> anybody_of(message::ClusterStatus::Reader cluster,
                                         const std::string& service, std::uint32_t partition) {
  for (auto node : cluster.getNodes())
    for (auto seen : groups_of(node))
      if (seen.getName() == service && seen.getPartition() == partition &&
          seen.getMembers().size() > 0)
        return seen;
  return std::nullopt;
}

using member_reader = message::ServiceStatus::Member::Reader;

/// To lead. A witness never does, whatever its file says; and some patterns choose nobody.
std::string priority_of(const pattern_words& words, member_reader member) {
  const std::string_view kind = member.getKind().cStr();
  const bool none = kind.find("witness") != kind.npos || !words.not_chosen.empty();
  return none ? "-" : std::to_string(member.getPriority());
}

/// Those that were in the configuration from the beginning have no address in the group.
std::string address_of(const cluster_config& config, member_reader member) {
  const auto* node = config.find_node(member.getName().cStr());
  if (member.getAddress().size() > 0 || node == nullptr) return member.getAddress();
  return to_string(node->address);
}

std::vector<std::string> row_of(const cluster_config& config, service_reader seen,
                                member_reader member, bool leads) {
  const std::string name = member.getName();
  const auto& words = words_of(config, seen.getName().cStr());
  std::string state = leads ? "?" : "";
  std::string lag = "?";
  if (leads && seen.getLeader() == member.getName()) {
    state = words.leads;
    lag = "-";
  }
  for (auto replica : seen.getReplicas()) {
    if (replica.getNode() != member.getName()) continue;
    const bool silent = !words.not_chosen.empty() && !replica.getInSync();
    state = replica.getRecovering() ? "catches up" : silent ? "is not heard" : words.follows;
    if (replica.getSnapshotPercent() > 0)
      state = "is sent a snapshot, " + std::to_string(replica.getSnapshotPercent()) + " %";
    lag = std::to_string(replica.getLagEntries()) + " entries, " +
          std::to_string(replica.getLagMillis()) + " ms";
  }
  return {name, member.getKind(),          priority_of(words, member), state,
          lag,  address_of(config, member)};
}

/// Prints the members of one group; false: nobody says that it leads.
bool list_group(const cluster_config& config, message::ClusterStatus::Reader cluster,
                const std::string& service, const partition_id& which) {
  auto seen = leader_of(cluster, service, which.index);
  const bool leads = seen.has_value();
  const auto name = group_name(service, which);
  if (!leads) seen = anybody_of(cluster, service, which.index);
  if (!seen) {
    failed("no node that was reached knows the members of " + name);
    return false;
  }
  text_table rows{{"MEMBER", "KIND", "PRIORITY", "STATE", "LAG", "ADDRESS"}};
  for (auto member : seen->getMembers()) rows.push_back(row_of(config, *seen, member, leads));
  if (!which.is_sole()) std::printf("%s\n", name.c_str());
  print(rows);
  if (!seen->getMembersCommitted()) std::puts("a change is under way");
  if (!leads)
    std::printf("nobody %s it: this may be out of date\n",
                std::string{words_of(config, service).leads}.c_str());
  if (leads && seen->getLeader().size() > 0 && !was_asked(cluster, seen->getLeader()))
    std::printf("%s leads, but is not in this configuration file: lags are not known\n",
                seen->getLeader().cStr());
  return leads;
}

/// What a member is in all partitions together.
struct member_summary {
  std::map<std::string, std::size_t> kinds;
  std::size_t leads = 0;
  std::uint64_t lag_entries = 0;
  std::uint64_t lag_ms = 0;
  std::string address;
  std::string priority;
};

std::string text_of(const member_summary& member, std::size_t partitions) {
  if (member.kinds.size() == 1 && member.kinds.begin()->second == partitions)
    return member.kinds.begin()->first;
  std::string text;
  for (const auto& [kind, count] : member.kinds)
    text += (text.empty() ? "" : ", ") + kind + " of " + std::to_string(count);
  return text;
}

/// False: some partition has no leader.
bool list_sum(const cluster_config& config, message::ClusterStatus::Reader cluster,
              const std::string& service, std::uint32_t partitions) {
  const auto& words = words_of(config, service);
  const std::string leads{words.leads};
  std::map<std::string, member_summary> members;
  std::size_t led = 0;
  std::size_t not_asked = 0;  // partitions whose leader the configuration file lacks
  for (std::uint32_t i = 0; i < partitions; ++i) {
    const auto seen = leader_of(cluster, service, i);
    if (!seen) continue;
    ++led;
    if (!was_asked(cluster, seen->getLeader())) ++not_asked;
    for (auto member : seen->getMembers()) {
      auto& sum = members[member.getName()];
      ++sum.kinds[member.getKind()];
      sum.address = address_of(config, member);
      sum.priority = priority_of(words, member);
      if (seen->getLeader() == member.getName()) ++sum.leads;
      for (auto replica : seen->getReplicas())
        if (replica.getNode() == member.getName()) {
          sum.lag_entries = std::max(sum.lag_entries, replica.getLagEntries());
          sum.lag_ms = std::max(sum.lag_ms, replica.getLagMillis());
        }
    }
  }
  text_table rows{{"MEMBER", "KIND", "PRIORITY", "STATE", "LAG AT MOST", "ADDRESS"}};
  for (const auto& [name, sum] : members)
    rows.push_back(
        {name, text_of(sum, partitions), sum.priority,
         leads + " " + std::to_string(sum.leads) + " of " + std::to_string(partitions),
         std::to_string(sum.lag_entries) + " entries, " + std::to_string(sum.lag_ms) + " ms",
         sum.address});
  print(rows);
  if (not_asked > 0)
    std::printf(
        "the leaders of %zu partitions are not in this configuration file: lags are without them\n",
        not_asked);
  if (led < partitions)
    std::printf("nobody %s %zu of %u partitions: they are not in this list\n", leads.c_str(),
                partitions - led, partitions);
  return led == partitions;
}

int list_members(const cluster_config& config, const std::string& service,
                 std::optional<std::uint32_t> partition, std::uint32_t partitions) {
  capnp::MallocMessageBuilder memory;
  auto cluster = memory.initRoot<message::ClusterStatus>();
  collect_cluster_status(config, cluster);
  const bool one = partition || partitions == 1;
  const bool led =
      one ? list_group(config, cluster.asReader(), service, {partition.value_or(0), partitions})
          : list_sum(config, cluster.asReader(), service, partitions);
  return led ? exit_ok : exit_failed;
}

/// What must not be asked of them: nodes of another cluster of the same name.
void exclude_foreign_nodes(std::vector<const node_config*>& nodes,
                         message::ClusterStatus::Reader cluster) {
  for (auto seen : cluster.getNodes())
    if (seen.getForeign())
      std::erase_if(nodes,
                    [&](const node_config* each) { return each->name == seen.getNode().cStr(); });
}

/// Where the node is, as this file says, unless the command does.
std::string address_of(const cluster_config& config, const members_options& choice) {
  if (!choice.address.empty() || choice.action != "add") return choice.address;
  const auto* node = config.find_node(choice.node);
  return node == nullptr ? "" : to_string(node->address);
}

}  // namespace

int run_members_command(const cluster_config& config, const members_options& choice) {
  const auto service = service_of(config, choice);
  if (service.empty()) return usage_error("name the service: --service NAME");
  const auto* how = config.find_service(service);
  if (how == nullptr) return usage_error(no_such_service(config, service));
  const auto partitions = how->partitions;
  if (choice.partition && *choice.partition >= partitions)
    return usage_error(service + " has the partitions 0 to " + std::to_string(partitions - 1));
  if (choice.action == "list") return list_members(config, service, choice.partition, partitions);
  if (choice.node.empty()) return usage_error("name the node: --node NAME");
  if (choice.witness && choice.action != "add")
    return usage_error("--witness goes with add: promote knows what it was added as");
  auto nodes = nodes_to_call(config);
  if (nodes.empty()) return usage_error(config.file + ": no node has an admin address");
  capnp::MallocMessageBuilder memory;
  auto cluster = memory.initRoot<message::ClusterStatus>();
  collect_cluster_status(config, cluster);
  // Removing a node that nobody knows would go well, as every change that is asked for again does.
  if (choice.action == "remove")
    if (const auto reason = validate_node_name(config, cluster.asReader(), service, choice.node);
        !reason.empty())
      return usage_error(reason);
  exclude_foreign_nodes(nodes, cluster.asReader());
  if (nodes.empty())
    return usage_error(config.file + ": the nodes that were reached belong to several clusters");
  auto body = "{\"action\":" + to_json(choice.action) + ",\"node\":" + to_json(choice.node);
  if (const auto address = address_of(config, choice); !address.empty())
    body += ",\"address\":" + to_json(address);
  if (choice.witness) body += ",\"witness\":true";
  http_request request{"POST", "/api/v1/services/" + service + "/members", body + "}"};
  if (choice.partition) request.query.emplace("partition", std::to_string(*choice.partition));
  // It may be asked for as often as one likes: a node that knows no leader is passed over.
  result<http_response> response = failure{errc::unreachable, ""};
  bool may_be_done = false;
  for (const auto* node : nodes) {
    response = call_node(config, *node, request, call_timeout(config));
    if (response && response->status < 500) break;
    may_be_done =
        may_be_done || (response ? response->status == 504 : response.error().code != errc::unreachable);
  }
  if (!response)
    return failed(
        response.error().text +
        (may_be_done ? "; it may or may not have been done: ask for the same again" : ""));
  return print_response(*response);
}

}  // namespace us
