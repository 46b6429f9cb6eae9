#include "actors/admin/http/dashboard_api.hpp"
#include "actors/admin/http/nodes_api.hpp"
#include "actors/admin/status/cluster_health.hpp"
#include "actors/admin/status/verdict.hpp"
#include "actors/cluster/metadata/node_rules.hpp"
#include "apps/cli/admin_client.hpp"
#include "apps/cli/cluster_status.hpp"
#include "apps/cli/command_table.hpp"
#include "apps/cli/commands/cluster/token_command.hpp"
#include "apps/cli/commands/cluster_target.hpp"
#include "apps/cli/commands/table.hpp"
#include "runtime/core/json/json.hpp"
#include "runtime/node/cluster/view_codec.hpp"

#include <capnp/message.h>
#include <fmt/format.h>

#include <algorithm>
#include <thread>

#include "actors/admin/http/api.capnp.h"

namespace understudy {

namespace {

struct nodes_options {
  std::string action = "list";  ///< Such as list, drain or pause.
  std::string name;             ///< The node to change.
  bool json = false;
  bool no_wait = false;       ///< Returns once the controller has accepted a drain or a removal.
  bool loses_writes = false;  ///< Lets a removal give up the writes of an unreachable node.
  token_options token;
};

using node_list = message::NodeList;

constexpr std::chrono::milliseconds node_list_timeout{3000};
constexpr std::chrono::milliseconds progress_interval{500};
/// The number of failed polls in a row after which a command stops waiting.
constexpr unsigned failed_polls_max = 60;

/// Returns the nodes to contact. The node `last` may be about to leave, and is contacted last.
std::vector<const node_config*> contacts_of(const cluster_config& config, const std::string& last) {
  auto nodes = admin_nodes(config);
  std::stable_partition(nodes.begin(), nodes.end(),
                        [&](const node_config* each) { return each->name != last; });
  return nodes;
}

bool names_controller(const std::string& document) {
  capnp::MallocMessageBuilder arena;
  const auto cluster = read_json<message::ClusterStatus>(document, arena);
  return cluster.getMembership().getController().size() > 0;
}

/// Fetches the status document from the first of `nodes` that knows a controller, and moves that
/// node to the front. A node that is cut off would advise a recovery, so its document counts only
/// if there is no better one.
status fetch_document(const cluster_config& config, std::vector<const node_config*>& nodes,
                      message::ClusterStatus::Builder out) {
  result<std::string> best =
      failure{errc::unreachable, config.file + ": no node has an admin address"};
  for (auto it = nodes.begin(); it != nodes.end(); ++it) {
    auto response =
        call_node(config, **it, {"GET", std::string{cluster_path}, ""}, node_list_timeout);
    const bool has_document = response && response->status == 200;
    if (has_document && names_controller(response->body)) {
      std::rotate(nodes.begin(), it, it + 1);
      best = response->body;
      break;
    }
    if (best) continue;
    if (has_document)
      best = response->body;
    else if (response)
      best = failure{errc::unreachable, explanation_in(*response)};
    else
      best = no_response_error(response.error());
  }
  if (!best) return best.error();
  return from_json(*best, out, unknown_fields::skip);
}

std::string or_dash(capnp::Text::Reader text) {
  return text.size() == 0 ? "-" : text.cStr();
}

std::string moved_group_name(node_list::Move::Reader move) {
  const std::string group = move.getGroup();
  return group == metadata_group_name ? "metadata"
                                      : fmt::format("{}/{}", group, move.getPartition());
}

void print_moves(node_list::Reader list) {
  if (list.getMoves().size() == 0) return print_line("no move is in progress");
  text_table rows{{"MOVE", "FROM", "TO", "STEP", "COPIED", "WAITS FOR"}};
  for (const auto each : list.getMoves())
    rows.push_back({moved_group_name(each), or_dash(each.getFrom()), or_dash(each.getTo()),
                    each.getStep(), fmt::format("{} %", each.getPercent()),
                    or_dash(each.getWaitsFor())});
  print_line("");
  print(rows);
}

void print_rebuilds(node_list::Reader list) {
  for (const auto each : list.getNodes()) {
    const auto seconds = (each.getRebuildInMillis() + 999) / 1000;
    if (each.getRebuildInMillis() == 0)
      print_line("the replicas of {} are due to be rebuilt on other nodes", each.getName().cStr());
    else if (seconds > 0)
      print_line(
          "the replicas of {0} are rebuilt on other nodes in {1} s, or at once after: nodes remove "
          "{0}",
          each.getName().cStr(), seconds);
  }
}

void print_node_list(node_list::Reader list) {
  print_line("cluster {}, view {} of node {}, controller {}", list.getCluster().cStr(),
             version_in_generation(list.getViewVersion()), list.getNode().cStr(),
             list.getController().size() == 0 ? "none" : list.getController().cStr());
  text_table rows{
      {"NODE", "STATE", "MEMBERSHIP", "ZONE", "ADDRESS", "REPLICAS", "LEADERS", "METADATA"}};
  for (const auto each : list.getNodes())
    rows.push_back({each.getName(), each.getState(), each.getMembership(), or_dash(each.getZone()),
                    or_dash(each.getAddress()),
                    std::to_string(each.getReplicas()) + (each.getWitness() ? " (witness)" : ""),
                    std::to_string(each.getLeaders()), each.getInMetadataGroup() ? "yes" : "-"});
  print(rows);
  print_moves(list);
  if (list.getPauseReason().size() > 0) print_line("paused: {}", list.getPauseReason().cStr());
  print_rebuilds(list);
  for (const auto each : list.getNotes()) print_line("note: {}", each.cStr());
}

int list_nodes(const cluster_config& config, bool json) {
  capnp::MallocMessageBuilder arena;
  auto cluster = arena.initRoot<message::ClusterStatus>();
  auto nodes = admin_nodes(config);
  if (const auto fetched = fetch_document(config, nodes, cluster); !fetched)
    return report_failure(fetched.error().text);
  const auto list = cluster.asReader().getMembership();
  if (json)
    print_document(to_json_document(list));
  else
    print_node_list(list);
  return exit_ok;
}

/// Returns one line about the replicas that `node` still stores.
std::string progress_line(node_list::Reader list, node_list::Node::Reader node) {
  auto line = fmt::format("{} has {} {} left", node.getName().cStr(), node.getReplicas(),
                          node.getReplicas() == 1 ? "replica" : "replicas");
  for (const auto each : list.getMoves()) {
    if (each.getFrom() != node.getName()) continue;
    line += fmt::format("; {}{}{}: {}, {} %", moved_group_name(each),
                        each.getTo().size() == 0 ? "" : " to ", each.getTo().cStr(),
                        each.getStep().cStr(), each.getPercent());
    if (each.getWaitsFor().size() > 0) line += fmt::format(" ({})", each.getWaitsFor().cStr());
    break;
  }
  if (list.getPauseReason().size() > 0)
    line += fmt::format("; paused: {}", list.getPauseReason().cStr());
  return line;
}

result<http_response> send_membership_change(const cluster_config& config,
                                             const nodes_options& options) {
  http_request request{"POST", fmt::format("{}/{}/{}", nodes_path, options.name, options.action),
                       ""};
  if (options.loses_writes) request.query.emplace("lose_writes", "true");
  return call_first_reachable(config, contacts_of(config, options.name), request,
                              call_timeout(config) + node_list_timeout);
}

/// Follows a drain or a removal, and prints a line whenever the progress changes.
class departure_watcher {
 public:
  /// `version` is the first view that reflects the command.
  departure_watcher(const cluster_config& config, const nodes_options& options,
                    std::uint64_t version)
      : config_(config),
        options_(options),
        name_(options.name),
        is_removal_(options.action == "remove"),
        version_(version),
        nodes_(contacts_of(config, options.name)) {}

  /// Blocks until the node is drained or removed. Returns the exit code.
  int wait() {
    for (unsigned failures = 0;; std::this_thread::sleep_for(progress_interval)) {
      std::fflush(stdout);
      capnp::MallocMessageBuilder arena;
      auto cluster = arena.initRoot<message::ClusterStatus>();
      const auto fetched = fetch_document(config_, nodes_, cluster);
      const auto list = cluster.asReader().getMembership();
      if (fetched && list.getViewVersion() >= version_) {
        failures = 0;
        if (const auto code = examine(list)) return *code;
        continue;
      }
      std::rotate(nodes_.begin(), nodes_.begin() + 1, nodes_.end());
      ++failures;
      if (failures == failed_polls_max)
        return report_failure("no node reports the progress of " + name_ +
                              "; check it with: nodes list");
    }
  }

 private:
  /// Prints the progress. Returns the exit code once there is nothing left to wait for.
  std::optional<int> examine(node_list::Reader list) {
    for (const auto each : list.getNodes()) {
      if (each.getName() != name_) continue;
      if (each.getMembership() == "active")
        return report_failure(name_ +
                              " is active again; repeat the "
                              "command if that was a mistake");
      if (each.getMembership() == "drained" && !is_removal_) {
        print_drained(each.getState() == "up");
        return exit_ok;
      }
      if (is_removal_ && each.getState() != "up") {
        if (const auto refusal = refusal_to_lose_writes()) return report_failure(*refusal);
        warn_of_unreplicated_writes();
      }
      const auto line = progress_line(list, each);
      if (line != last_line_) print_line("{}", line);
      last_line_ = line;
      return std::nullopt;
    }
    print_line(
        "{0} is removed; once it has stopped, delete its data directory, and take {0} out of "
        "the configuration files",
        name_);
    return exit_ok;
  }

  /// A node journals the writes that it alone may have when it deletes its replicas. An unreachable
  /// node has not done that yet.
  void print_drained(bool is_up) const {
    if (!is_up && std::ranges::any_of(config_.services, has_async_leader))
      return print_line(
          "{0} is drained, but unreachable, and may have acknowledged writes that no other node "
          "has; next, start or reconnect {0}, check its data directory with losses, and then run "
          "nodes remove {0}",
          name_);
    print_line(
        "{0} is drained and can be stopped; next, run nodes remove {0}, or nodes undrain {0} "
        "to use the node again",
        name_);
  }

  static bool has_async_leader(const service_config& service) {
    return has_total_order(service.replication) && service.acknowledge == acknowledgement::async;
  }

  /// A removal would wait forever for the writes of a node that has failed since the command. The
  /// controller says so if it gets the command again.
  std::optional<std::string> refusal_to_lose_writes() const {
    if (!awaits_writes()) return std::nullopt;
    const auto response = send_membership_change(config_, options_);
    if (!response || (*response).status != 409) return std::nullopt;
    return explanation_in(*response);
  }

  bool awaits_writes() const {
    return !options_.loses_writes && !services_with_lone_writes(config_.services).empty();
  }

  /// Warns once if a service lets an unreachable node acknowledge writes by itself.
  void warn_of_unreplicated_writes() {
    const auto acknowledges_alone = [this](const service_config& each) {
      return has_async_leader(each) || (has_several_writers(each.replication) && !awaits_writes());
    };
    if (std::ranges::none_of(config_.services, acknowledges_alone)) return;
    if (std::exchange(has_warned_, true)) return;
    print_line(
        "warning: {0} is unreachable, so writes that only {0} has stored (acknowledge = \"async\") "
        "are lost; "
        "keep {0} stopped, because {0} accepts such writes until it learns of its removal",
        name_);
  }

  const cluster_config& config_;
  const nodes_options& options_;
  std::string name_;
  bool is_removal_;
  bool has_warned_ = false;
  std::uint64_t version_;
  std::vector<const node_config*> nodes_;
  std::string last_line_;
};

int change_membership(const cluster_config& config, const nodes_options& options) {
  auto response = send_membership_change(config, options);
  if (!response && response.error().code == errc::unreachable)
    return report_failure(no_response_error(response.error()).text);
  if (!response)
    return report_failure(response.error().text + "; repeat the command, which is safe");
  if (response->status != 200) {
    const bool is_unknown_node = codes_in(*response).code == to_string(errc::not_found);
    return report_failure(explanation_in(*response), is_unknown_node ? exit_usage : exit_failed);
  }
  capnp::MallocMessageBuilder arena;
  auto reply = arena.initRoot<message::NodeCommandReply>();
  if (const auto parsed = from_json(response->body, reply, unknown_fields::skip); !parsed)
    return report_failure(parsed.error().text);
  auto behind = read_names(reply.asReader().getBehind());
  std::erase(behind, options.name);
  if (options.action == "revoke") {
    print_line(
        "the keys of {0} are revoked; next, stop {0}, which may still serve its old users, and "
        "remove "
        "it, or replace it with a new certificate",
        options.name);
    const auto confirmed = require_confirmation(behind);
    return confirmed ? exit_ok : report_failure(confirmed.error().text);
  }
  if (options.action == "undrain") {
    print_line("{} is active, and receives replicas again; follow the moves with: nodes list",
               options.name);
    return exit_ok;
  }
  print_line("{} is {}; {}", options.name, options.action == "drain" ? "draining" : "leaving",
             options.no_wait ? "follow the moves with: nodes list"
                             : "the moves continue if you interrupt this command");
  const int code =
      options.no_wait ? exit_ok : departure_watcher{config, options, reply.getViewVersion()}.wait();

  // With TLS, a removal revokes the node's keys, which a node that is behind still trusts.
  const auto confirmed = require_confirmation(behind);
  return confirmed ? code : report_failure(confirmed.error().text);
}

/// Runs `pause`, `resume` or `cancel`.
int control_moves(const cluster_config& config, const std::string& action) {
  const auto response = call_first_reachable(config, admin_nodes(config),
                                             {"POST", fmt::format("{}/{}", nodes_path, action), ""},
                                             call_timeout(config) + node_list_timeout);
  if (!response) return report_failure(no_response_error(response.error()).text);
  if ((*response).status != 200) return report_failure(explanation_in(*response));
  capnp::MallocMessageBuilder arena;
  const auto reply = read_json<message::NodeCommandReply>((*response).body, arena);
  warn_of_nodes_behind(read_names(reply.getBehind()));
  if (action == "resume")
    print_line("the moves continue; follow them with: nodes list");
  else
    print_line("{}all moves are paused, so no replica is rebuilt; continue with: nodes resume",
               action == "cancel" ? "the copies in progress are cancelled, and " : "");
  return exit_ok;
}

/// Lists the nodes and moves, or drains, undrains or removes a node. Returns exit_failed if the
/// controller has rejected the command or has not replied.
int run_nodes_command(const cluster_config& config, const cluster_view& view,
                      const nodes_options& options) {
  if (options.action == "list") return list_nodes(config, options.json);
  if (options.name.empty()) return control_moves(config, options.action);
  const int code = change_membership(config, options);
  // The view does not record the former members of the metadata group.
  if (code == exit_ok && !view.authority_id.empty() &&
      (options.action == "remove" || options.action == "revoke"))
    print_line(stderr,
               "note: if {} has ever been in the metadata group, its disk has the key of the "
               "intermediate authority; erase the disk, or rotate the authority",
               options.name);
  return code;
}

}  // namespace

void define_nodes_command(const cli_context& context) {
  auto& parser = context.parser;
  const auto options = std::make_shared<nodes_options>();
  auto* command = parser.add_command_with_actions(
      "nodes", "List the nodes and moves, drain or remove a node, or manage join tokens",
      options->action);
  parser.add_action(command, "list", "List the nodes and the moves")
      ->add_flag("--json", options->json, "Print JSON");
  auto* drain = parser.add_action(command, "drain", "Move all replicas off a node");
  auto* undrain = parser.add_action(command, "undrain", "Use a drained node again");
  auto* remove = parser.add_action(command, "remove",
                                   "Drain a node, even a dead one, and take it out of the cluster");
  auto* revoke = parser.add_action(command, "revoke", "Revoke the keys of a node at once");
  for (auto* each : {drain, undrain, remove, revoke})
    each->add_option("NAME", options->name, "The name of the node")->required();
  for (auto* each : {drain, remove})
    each->add_flag("--no-wait", options->no_wait, "Do not wait until the replicas have moved");
  remove->add_flag("--lose-writes", options->loses_writes,
                   "Give up the asynchronous writes that only an unreachable node has");
  parser.add_action(command, "pause", "Stop all moves until `nodes resume`");
  parser.add_action(command, "resume", "Continue the moves");
  parser.add_action(command, "cancel", "Like pause, and also give up the copies in progress");
  add_token_options(parser.add_action(command, "token", "Create, list or revoke join tokens"),
                    options->token);
  command->footer("Every action is safe to repeat. To add a node, use run --join.");
  set_cluster_action(context, command, [options](const discovered_cluster& found) {
    if (options->action == "token") return run_token_command(found.config, options->token);
    return run_nodes_command(found.config, *found.view, *options);
  });
}

}  // namespace understudy
