#include "apps/cli/admin_client.hpp"
#include "apps/cli/cluster_status.hpp"
#include "apps/cli/command_table.hpp"
#include "apps/cli/commands/cluster_target.hpp"
#include "runtime/config_file/command_line.hpp"
#include "runtime/core/json/json.hpp"

#include <capnp/message.h>

#include <algorithm>
#include <cstdio>
#include <map>

#include "actors/admin/http/api.capnp.h"

namespace understudy {

namespace {

struct lead_options {
  std::string node;                             ///< The node that should become the leader.
  std::string service;                          ///< May be empty if only one service is configured.
  std::optional<std::uint32_t> partition = {};  ///< nullopt selects all partitions.
};

/// Returns the number of selected partitions that each node leads, and raises `epoch` to the
/// highest epoch of these partitions. Fails if a partition has no known leader.
result<std::map<std::string, std::size_t>> current_leaders(message::ClusterStatus::Reader cluster,
                                                           const lead_options& options,
                                                           std::uint32_t count,
                                                           std::uint64_t& epoch) {
  std::map<std::string, std::size_t> leaders;
  for (std::uint32_t i = 0; i < count; ++i) {
    if (options.partition && *options.partition != i) continue;
    const auto status = leader_of(cluster, options.service, i);
    if (!status)
      return failure{errc::not_found, "no node reports itself as the leader of " +
                                          group_name(options.service, {i, count})};
    ++leaders[status->getLeader()];
    epoch = std::max(epoch, status->getEpoch());
  }
  return leaders;
}

/// Requests that the node `from` transfer its leaderships to `options.node`. Returns the text of
/// the response, or the error.
result<std::string> request_transfer(const cluster_config& config, const lead_options& options,
                                     const std::string& from) {
  const auto* leader = config.find_node(from);
  if (leader == nullptr)
    return failure{errc::not_found,
                   from + " is the leader, but its address is unknown; repeat the command"};
  http_request request{
      "POST", "/api/v1/leaders/" + options.service,
      make_json<message::LeaderTransferRequest>([&](auto out) { out.setNode(options.node); })};
  if (options.partition) request.query.emplace("partition", std::to_string(*options.partition));
  auto response = call_node(config, *leader, request, call_timeout(config));
  if (!response) return response.error();
  const auto text = explanation_in(*response);
  if (response->status != 200) return failure{errc::invalid_input, from + " responded: " + text};
  return text;
}

/// Transfers leadership to `options.node`. Returns exit_failed if that node does not become the
/// leader.
int transfer_leadership(const discovered_cluster& found, lead_options options) {
  const auto& config = found.config;
  if (options.service.empty()) {
    if (config.services.size() != 1) return usage_error("name the service: --service NAME");
    options.service = config.services.front().name;
  }
  const auto* settings = config.find_service(options.service);
  if (settings == nullptr) return usage_error(unknown_service_message(config, options.service));
  if (const auto& vocabulary = vocabulary_of(config, options.service);
      !vocabulary.lead_unsupported.empty())
    return report_failure(options.service + " " + std::string{vocabulary.lead_unsupported});
  const auto count = settings->partitions;
  if (options.partition && *options.partition >= count)
    return usage_error(options.service + " has partitions 0 to " + std::to_string(count - 1));
  capnp::MallocMessageBuilder arena;
  auto cluster = arena.initRoot<message::ClusterStatus>();
  collect_cluster_status(found, cluster);
  if (const auto reason = total_failure_of(cluster.asReader())) report_failure(*reason);
  if (config.find_node(options.node) == nullptr)
    return usage_error("there is no node " + options.node + "; `nodes list` shows the names");
  std::uint64_t epoch = 0;
  auto leaders = current_leaders(cluster.asReader(), options, count, epoch);
  if (!leaders) return report_failure(leaders.error().text);
  // With several partitions, the target also receives the request, so that the partitions already
  // on the target stay there.
  if (count == 1) leaders->erase(options.node);
  if (leaders->empty()) {
    print_line("{} leads {} already, in epoch {}", options.node, options.service, epoch);
    return exit_ok;
  }
  bool all_succeeded = true;
  for (const auto& [node, groups] : *leaders) {
    const auto reply = request_transfer(config, options, node);
    if (reply)
      print_line("{}", *reply);
    else
      report_failure(reply.error().text);
    all_succeeded = all_succeeded && reply;
  }
  return all_succeeded ? exit_ok : exit_failed;
}

}  // namespace

void define_lead_command(const cli_context& context) {
  const auto options = std::make_shared<lead_options>();
  auto* command = context.parser.add_command("lead", "Transfer leadership to another node");
  command->add_option("-n,--node", options->node, "The node that should become the leader")
      ->required();
  command->add_option("-s,--service", options->service, "The service (default: the only service)");
  command->add_option("--partition", options->partition, "Only this partition (default: all)");
  command->footer(
      "The leader sends the target its missing entries, rejects new requests meanwhile (clients "
      "retry)\n"
      "and tells the target to campaign. An unreachable or lagging target is rejected. If the "
      "target\n"
      "does not take over within an election timeout, the current leader resumes.\n"
      "The exit code is 0 if the target is the leader.");
  set_cluster_action(context, command, [options](const discovered_cluster& found) {
    return transfer_leadership(found, *options);
  });
}

}  // namespace understudy
