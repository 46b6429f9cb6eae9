#include "actors/http/admin_client.hpp"
#include "actors/status/cluster_status.hpp"
#include "apps/cli/commands/commands.hpp"
#include "apps/cli/commands/table.hpp"
#include "runtime/config/command_line.hpp"
#include "runtime/json/json.hpp"

#include <capnp/message.h>
#include <fmt/format.h>

#include <algorithm>
#include <cstdio>
#include <map>
#include <optional>
#include <set>
#include <string_view>

namespace understudy {

namespace {

/// Returns the service named in `options`, or else the only replicated service. Returns an empty
/// string if there is no unique choice.
std::string select_service(const cluster_config& config, const members_options& options) {
  if (!options.service.empty()) return options.service;
  std::string found;
  for (const auto& service : config.services) {
    if (service.replication == replication_pattern::none) continue;
    if (!found.empty()) return {};
    found = service.name;
  }
  return found;
}

using service_reader = message::ServiceStatus::Reader;

/// Returns the group's status from the first node that knows the members, or nullopt if no node
/// does.
std::optional<service_reader> any_group_status(message::ClusterStatus::Reader cluster,
                                               const std::string& service,
                                               std::uint32_t partition) {
  for (auto node : cluster.getNodes())
    for (auto status : groups_of(node))
      if (status.getName() == service && status.getPartition() == partition &&
          status.getMembers().size() > 0)
        return status;
  return std::nullopt;
}

using member_reader = message::ServiceStatus::Member::Reader;

/// Formats the leader election priority of a member. Returns "-" for a witness, which never leads,
/// and for replication patterns without elections.
std::string priority_of(const pattern_labels& vocabulary, member_reader member) {
  const std::string_view kind = member.getKind().cStr();
  const bool never_leads =
      kind.find("witness") != kind.npos || !vocabulary.lead_unsupported.empty();
  return never_leads ? "-" : std::to_string(member.getPriority());
}

/// Returns the address of a member. The group stores no address for initial members, so the
/// configuration file supplies those addresses.
std::string address_of(const cluster_config& config, member_reader member) {
  const auto* node = config.find_node(member.getName().cStr());
  if (member.getAddress().size() > 0 || node == nullptr) return member.getAddress();
  return to_string(node->address);
}

std::vector<std::string> member_row(const cluster_config& config, service_reader status,
                                    member_reader member, bool has_leader) {
  const std::string name = member.getName();
  const auto& vocabulary = vocabulary_of(config, status.getName().cStr());
  std::string state = has_leader ? "?" : "";
  std::string lag = "?";
  if (has_leader && status.getLeader() == member.getName()) {
    state = vocabulary.leader_verb;
    lag = "-";
  }
  for (auto replica : status.getReplicas()) {
    if (replica.getNode() != member.getName()) continue;
    const bool unreachable = !vocabulary.lead_unsupported.empty() && !replica.getInSync();
    state = replica.getRecovering() ? "recovering"
            : unreachable           ? "unreachable"
                                    : vocabulary.follower_verb;
    if (replica.getSnapshotPercent() > 0)
      state = "receiving a snapshot, " + std::to_string(replica.getSnapshotPercent()) + " %";
    lag = std::to_string(replica.getLagEntries()) + " entries, " +
          std::to_string(replica.getLagMillis()) + " ms";
  }
  return {name, member.getKind(),          priority_of(vocabulary, member), state,
          lag,  address_of(config, member)};
}

/// Prints the members of one group. Returns false if the group has no known leader.
bool print_group(const cluster_config& config, message::ClusterStatus::Reader cluster,
                 const std::string& service, const partition_id& partition) {
  auto status = leader_of(cluster, service, partition.index);
  const bool has_leader = status.has_value();
  const auto name = group_name(service, partition);
  if (!has_leader) status = any_group_status(cluster, service, partition.index);
  if (!status) {
    report_failure("no reachable node knows the members of " + name);
    return false;
  }
  text_table rows{{"MEMBER", "KIND", "PRIORITY", "STATE", "LAG", "ADDRESS"}};
  for (auto member : status->getMembers())
    rows.push_back(member_row(config, *status, member, has_leader));
  if (!partition.is_sole()) std::printf("%s\n", name.c_str());
  print(rows);
  if (!status->getMembersCommitted()) std::puts("a membership change is in progress");
  if (!has_leader)
    std::printf("no node %s this group: the list may be out of date\n",
                std::string{vocabulary_of(config, service).leader_verb}.c_str());
  if (has_leader && status->getLeader().size() > 0 && !was_queried(cluster, status->getLeader()))
    std::printf("%s leads, but is not in this configuration file: lags are not known\n",
                status->getLeader().cStr());
  return has_leader;
}

/// The state of one member, aggregated over all partitions.
struct member_summary {
  std::map<std::string, std::size_t> kinds;
  std::size_t leader_count = 0;
  std::uint64_t lag_entries = 0;
  std::uint64_t lag_ms = 0;
  std::string address;
  std::string priority;
};

std::string format_kinds(const member_summary& member, std::size_t partitions) {
  if (member.kinds.size() == 1 && member.kinds.begin()->second == partitions)
    return member.kinds.begin()->first;
  std::string text;
  for (const auto& [kind, count] : member.kinds)
    text += (text.empty() ? "" : ", ") + kind + " of " + std::to_string(count);
  return text;
}

/// Prints one row per member, aggregated over all partitions. Returns false if a partition has no
/// known leader.
bool print_summary(const cluster_config& config, message::ClusterStatus::Reader cluster,
                   const std::string& service, std::uint32_t partitions) {
  const auto& vocabulary = vocabulary_of(config, service);
  const std::string verb{vocabulary.leader_verb};
  std::map<std::string, member_summary> members;
  std::size_t led = 0;
  std::size_t unqueried = 0;  // Partitions whose leader is not in the configuration file.
  for (std::uint32_t i = 0; i < partitions; ++i) {
    const auto status = leader_of(cluster, service, i);
    if (!status) continue;
    ++led;
    if (!was_queried(cluster, status->getLeader())) ++unqueried;
    for (auto member : status->getMembers()) {
      auto& summary = members[member.getName()];
      ++summary.kinds[member.getKind()];
      summary.address = address_of(config, member);
      summary.priority = priority_of(vocabulary, member);
      if (status->getLeader() == member.getName()) ++summary.leader_count;
      for (auto replica : status->getReplicas())
        if (replica.getNode() == member.getName()) {
          summary.lag_entries = std::max(summary.lag_entries, replica.getLagEntries());
          summary.lag_ms = std::max(summary.lag_ms, replica.getLagMillis());
        }
    }
  }
  text_table rows{{"MEMBER", "KIND", "PRIORITY", "STATE", "MAX LAG", "ADDRESS"}};
  for (const auto& [name, summary] : members)
    rows.push_back(
        {name, format_kinds(summary, partitions), summary.priority,
         verb + " " + std::to_string(summary.leader_count) + " of " + std::to_string(partitions),
         std::to_string(summary.lag_entries) + " entries, " + std::to_string(summary.lag_ms) +
             " ms",
         summary.address});
  print(rows);
  if (unqueried > 0)
    std::printf(
        "the leaders of %zu partitions are not in this configuration file: lags exclude these "
        "partitions\n",
        unqueried);
  if (led < partitions)
    std::printf("no node %s %zu of %u partitions: the list excludes these partitions\n",
                verb.c_str(), partitions - led, partitions);
  return led == partitions;
}

int list_members(const cluster_config& config, const std::string& service,
                 std::optional<std::uint32_t> partition, std::uint32_t partitions) {
  capnp::MallocMessageBuilder arena;
  auto cluster = arena.initRoot<message::ClusterStatus>();
  collect_cluster_status(config, cluster);
  if (const auto reason = total_failure_of(cluster.asReader()); !reason.empty())
    report_failure(reason);
  const bool single_group = partition || partitions == 1;
  const bool led = single_group ? print_group(config, cluster.asReader(), service,
                                              {partition.value_or(0), partitions})
                                : print_summary(config, cluster.asReader(), service, partitions);
  return led ? exit_ok : exit_failed;
}

/// Removes the nodes that belong to another cluster with the same name, so that no change is sent
/// to the wrong cluster.
void exclude_foreign_nodes(std::vector<const node_config*>& nodes,
                           message::ClusterStatus::Reader cluster) {
  for (auto status : cluster.getNodes())
    if (status.getForeign())
      std::erase_if(nodes,
                    [&](const node_config* each) { return each->name == status.getNode().cStr(); });
}

/// Returns the value of --address. For `add`, defaults to the node's address in the configuration
/// file.
std::string address_of(const cluster_config& config, const members_options& options) {
  if (!options.address.empty() || options.action != "add") return options.address;
  const auto* node = config.find_node(options.node);
  return node == nullptr ? "" : to_string(node->address);
}

/// Describes a selected group that has no leader and too few intact voters to elect a leader.
/// Returns an empty string if there is no such group.
std::string describe_lost_majority(message::ClusterStatus::Reader cluster,
                                   const service_config& service, const members_options& options) {
  if (service.replication != replication_pattern::leader_follower) return {};
  for (std::uint32_t i = 0; i < service.partitions; ++i) {
    const auto group = any_group_status(cluster, service.name, i);
    if (options.partition.value_or(i) != i || !group) continue;
    std::set<std::string> intact;
    bool has_leader = false;
    for (auto node : cluster.getNodes())
      for (auto status : groups_of(node)) {
        if (status.getName() != service.name || status.getPartition() != i) continue;
        has_leader = has_leader || status.getLeader().size() > 0;
        if (status.getRole() != message::Role::RECOVERING) intact.insert(node.getNode());
      }
    std::size_t voters = 0;
    std::vector<std::string> missing;
    for (auto member : group->getMembers()) {
      if (member.getKind().startsWith("learner")) continue;
      ++voters;
      if (!intact.contains(member.getName())) missing.push_back(member.getName());
    }
    if (has_leader || 2 * missing.size() < voters) continue;
    return fmt::format(
        "{} has no majority, so its members cannot change: {} of {} voters are unreachable or have "
        "lost their data ({}). Start those nodes. If their data is lost for good, stop a surviving "
        "node and run `recover --node NAME` on it",
        group_name(service.name, {i, service.partitions}), missing.size(), voters,
        fmt::join(missing, ", "));
  }
  return {};
}

/// Prints the sentence in a node's response to a change, and returns the exit code.
int print_outcome(const http_response& response) {
  capnp::MallocMessageBuilder arena;
  auto reply = arena.initRoot<message::MembersChangeReply>();
  if (!from_json(response.body, reply, unknown_fields::skip)) return print_response(response);
  const std::string text = (reply.hasText() ? reply.getText() : reply.getError()).cStr();
  if (response.status == 400 || response.status == 404) return usage_error(text);
  if (response.status != 200) return report_failure(text);
  std::puts(text.c_str());
  return exit_ok;
}

/// Sends `request` to one node after the other, until a node responds with a status below 500. This
/// is safe because a change is idempotent.
int submit_change(const cluster_config& config, const std::vector<const node_config*>& nodes,
                  const http_request& request) {
  result<http_response> response = failure{errc::unreachable, ""};
  bool maybe_applied = false;
  for (const auto* node : nodes) {
    auto next = call_node(config, *node, request, call_timeout(config));
    maybe_applied =
        maybe_applied || (next ? next->status == 504 : next.error().code != errc::unreachable);
    // A node's explanation is more useful than the fact that a later node is down.
    if (next || !response) response = std::move(next);
    if (response && response->status < 500) break;
  }
  const std::string doubt = "the change may or may not have been applied: retry the request";
  if (!response) return report_failure(response.error().text + (maybe_applied ? "; " + doubt : ""));
  if (maybe_applied && response->status == 503) return report_failure(doubt);
  return print_outcome(*response);
}

}  // namespace

int run_members_command(const cluster_config& config, const members_options& options) {
  const auto service = select_service(config, options);
  if (service.empty()) return usage_error("name the service: --service NAME");
  const auto* settings = config.find_service(service);
  if (settings == nullptr) return usage_error(unknown_service_message(config, service));
  const auto partitions = settings->partitions;
  if (options.partition && *options.partition >= partitions)
    return usage_error(service + " has partitions 0 to " + std::to_string(partitions - 1));
  if (options.action == "list") return list_members(config, service, options.partition, partitions);
  if (options.node.empty()) return usage_error("name the node: --node NAME");
  if (options.witness && options.action != "add")
    return usage_error(
        "--witness is valid only with add: promote keeps the kind that the member was added with");
  auto nodes = admin_nodes(config);
  if (nodes.empty()) return usage_error(config.file + ": no node has an admin address");
  capnp::MallocMessageBuilder arena;
  auto cluster = arena.initRoot<message::ClusterStatus>();
  collect_cluster_status(config, cluster);
  // Membership changes are idempotent, so removing a misspelled node would succeed. Check the name
  // first.
  if (options.action == "remove")
    if (const auto reason = validate_node_name(config, cluster.asReader(), service, options.node);
        !reason.empty())
      return usage_error(reason);
  if (const auto lost = describe_lost_majority(cluster.asReader(), *settings, options);
      !lost.empty())
    return report_failure(lost);
  exclude_foreign_nodes(nodes, cluster.asReader());
  if (nodes.empty())
    return usage_error(config.file + ": the reachable nodes belong to different clusters");
  auto body = "{\"action\":" + to_json(options.action) + ",\"node\":" + to_json(options.node);
  if (const auto address = address_of(config, options); !address.empty())
    body += ",\"address\":" + to_json(address);
  if (options.witness) body += ",\"witness\":true";
  http_request request{"POST", "/api/v1/services/" + service + "/members", body + "}"};
  if (options.partition) request.query.emplace("partition", std::to_string(*options.partition));
  const auto code = submit_change(config, nodes, request);
  if (code == exit_ok && options.action == "remove")
    std::printf("%s is still a node of the cluster: to remove the node, run `nodes remove %s`\n",
                options.node.c_str(), options.node.c_str());
  if (code != exit_failed) return code;
  // The leader may have stepped down only during the request.
  collect_cluster_status(config, cluster);
  const auto lost = describe_lost_majority(cluster.asReader(), *settings, options);
  return lost.empty() ? code : report_failure(lost);
}

}  // namespace understudy
