#include "actors/cluster/forced_recovery.hpp"
#include "actors/cluster/lost_nodes_recovery.hpp"
#include "apps/cli/admin_client.hpp"
#include "apps/cli/cluster_status.hpp"
#include "apps/cli/commands/commands.hpp"
#include "runtime/config/command_line.hpp"
#include "runtime/posix/live_disk.hpp"
#include "runtime/posix/live_random.hpp"

#include <capnp/message.h>
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <iostream>
#include <unistd.h>

namespace understudy {

namespace {

/// Prints the events of the storage code, such as a damaged snapshot that was skipped.
class stderr_events final : public log_sink {
 public:
  void write(severity level, std::string_view text, std::initializer_list<log_field>) override {
    if (level == severity::event) fmt::print(stderr, "{}\n", printable(text));
  }
};

/// Locks the data directory of `node`. Fails while the node runs, and creates no directory.
result<std::shared_ptr<live_disk>> lock_survivor(const cluster_config& config,
                                                 const node_config& node) {
  if (const auto existing = live_disk::open_read_only(node.data); !existing)
    return failure{errc::not_found, existing.error().text +
                                        ": run this command on the machine of " + node.name +
                                        ", or recover a node that has data"};
  auto locked = live_disk::open_directory(node.data);
  if (!locked && locked.error().code == errc::wrong_owner)
    return failure{errc::wrong_owner, node.name + " is running: stop the node first"};
  if (!locked) return locked;
  if (auto claimed = claim_directory(**locked, config.name, node.name); !claimed)
    return claimed.error();
  return locked;
}

/// Warns of the other nodes that still run, because the recovery gives up their data too.
void print_running_nodes(const cluster_config& config, const std::string& survivor) {
  for (const auto& node : config.nodes) {
    capnp::MallocMessageBuilder arena;
    auto queried = arena.initRoot<message::ClusterStatus::Node>();
    if (node.name == survivor || !query_node_status(config, node, queried)) continue;
    fmt::print("WARNING: {0} is running, and may have newer data than {1}. {0} will stop.\n",
               node.name, survivor);
    for (const auto group : groups_of(queried.asReader()))
      if (group.getLastIndex() > 0 && group.getEpoch() > 0)
        fmt::print(
            "  {}: {} has the log up to entry {}{}\n",
            group_name(group.getName().cStr(), {group.getPartition(), group.getPartitions()}),
            node.name, group.getLastIndex(),
            group.getLeader().size() > 0 ? ", and knows a leader" : "");
  }
}

status confirm_recovery(const std::string& node) {
  if (::isatty(STDIN_FILENO) == 0)
    return failure{errc::invalid_input,
                   "nothing was changed: there is no terminal to confirm the recovery; pass --yes"};
  fmt::print("This cannot be undone. Type yes to continue with the data of {}: ", node);
  std::fflush(stdout);
  std::string answer;
  std::getline(std::cin, answer);
  if (answer == "yes") return done{};
  return failure{errc::invalid_input, "nothing was changed: the answer was not yes"};
}

/// Checks that the lost nodes are silent. Before a new view is stored, also checks that no newer
/// view exists or can be committed, because the new view would undo the moves of such a view.
status check_other_nodes(const cluster_config& config, const lost_nodes_recovery& recovery,
                         const recover_options& options) {
  const auto refusal = [](const std::string& text) {
    return failure{errc::invalid_input, "nothing was changed: " + text};
  };
  const auto& view = recovery.stored_view();
  const auto members = view.replicas_of(metadata_group_name, 0);
  std::vector<std::string> running_members;
  for (const auto& each : view.nodes) {
    const bool is_lost = std::ranges::count(options.lost, each.name) > 0;
    if (each.name == options.node || !(is_lost || recovery.changes_view())) continue;
    capnp::MallocMessageBuilder arena;
    auto queried = arena.initRoot<message::ClusterStatus::Node>();
    if (auto answered = query_node_status(config, contact_of(each), queried); !answered) {
      if (!is_lost)
        fmt::print(
            "WARNING: {0} does not respond ({1}). Continue only if {0} has no newer cluster view "
            "than {2}.\n",
            each.name, answered.error().text, options.node);
      continue;
    }
    if (is_lost) return refusal(each.name + " is running; stop the node, or omit it from --lost");
    if (queried.getStatus().getViewVersion() > view.version)
      return refusal(each.name + " has a newer cluster view; run " + options.node +
                     " for a few seconds, and repeat this command");
    if (std::ranges::count(members, each.id) > 0) running_members.push_back(each.name);
  }
  if (2 * running_members.size() <= members.size()) return done{};
  return refusal(fmt::format(
      "a majority of the metadata group is running ({}); stop {} too, and start it again after {}",
      fmt::join(running_members, ", "), running_members.back(), options.node));
}

int report_failed_recovery(const failure& error) {
  return report_failure("the recovery has failed: " + error.text +
                        "; remove the cause and repeat this command");
}

int recover_without_lost_nodes(const cluster_config& config, stopped_node node,
                               const recover_options& options) {
  const auto prepared = lost_nodes_recovery::prepare(std::move(node), options.lost);
  if (!prepared) return report_failure(prepared.error().text);
  const auto& recovery = *prepared;
  if (const auto checked = check_other_nodes(config, recovery, options); !checked)
    return report_failure(checked.error().text);
  fmt::print("The cluster {} will continue without {}.\n{}\n", config.name,
             fmt::join(options.lost, ", "), fmt::join(recovery.description(), "\n"));
  std::fflush(stdout);
  if (!options.yes)
    if (const auto confirmed = confirm_recovery(options.node); !confirmed)
      return report_failure(confirmed.error().text);
  if (const auto ran = recovery.run(); !ran) return report_failed_recovery(ran.error());
  fmt::print("{}\n", fmt::join(recovery.next_steps(), "\n"));
  return exit_ok;
}

}  // namespace

int run_recover_command(const app& application, const cluster_config& config,
                        const recover_options& options) {
  const auto* node = config.find_node(options.node);
  if (node == nullptr)
    return usage_error(unknown_node_message(config, options.node) +
                       "; add a [[node]] table for a node that has joined with --join");
  const auto storage = lock_survivor(config, *node);
  if (!storage) return report_failure(storage.error().text);
  ports offline;
  offline.disk = *storage;
  offline.random = std::make_shared<live_random>();
  offline.log = std::make_shared<stderr_events>();
  const auto now_ms =
      std::chrono::system_clock::now().time_since_epoch() / std::chrono::milliseconds{1};
  if (!options.lost.empty())
    return recover_without_lost_nodes(config, {application, config, node->name, offline, now_ms},
                                      options);
  const forced_recovery recovery{application, config, node->name, offline, now_ms};

  const auto sentences = recovery.describe();
  if (!sentences) return report_failure(sentences.error().text);
  fmt::print(
      "The cluster {0} will continue with only the data of {1} in {2}, under a new cluster id. The "
      "other nodes can rejoin only with empty data directories.\n{3}\n",
      config.name, node->name, node->data, fmt::join(*sentences, "\n"));
  print_running_nodes(config, node->name);
  std::fflush(stdout);
  if (!options.yes)
    if (const auto confirmed = confirm_recovery(node->name); !confirmed)
      return report_failure(confirmed.error().text);

  const auto id = recovery.run();
  if (!id) return report_failed_recovery(id.error());
  fmt::print("{} is recovered. The new cluster id is {}.\n{}\n", node->name, format_cluster_id(*id),
             fmt::join(recovery.next_steps(), "\n"));
  return exit_ok;
}

}  // namespace understudy
