#include "actors/admin/status/verdict.hpp"
#include "actors/failover/active_passive/takeover_rules.hpp"
#include "actors/replication/replica/reporting.hpp"
#include "apps/cli/admin_client.hpp"
#include "apps/cli/cluster_status.hpp"
#include "apps/cli/output.hpp"
#include "apps/guard/commands.hpp"
#include "apps/guard/hook_commands.hpp"
#include "runtime/config_file/command_line.hpp"
#include "runtime/core/json/json.hpp"
#include "runtime/core/printable.hpp"
#include "runtime/live/file_modes.hpp"

#include <capnp/message.h>
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <thread>

namespace guard {

namespace {

constexpr std::chrono::milliseconds admin_timeout{2500};
/// The time that a handover may take before the command fails, and the interval between status
/// polls.
constexpr std::chrono::milliseconds handover_timeout{3000};
constexpr std::chrono::milliseconds handover_poll_interval{50};

using understudy::message::Role;

/// The result of asking one node for its status.
class node_report {
 public:
  node_report(const config& settings, const understudy::node_config& node) : name_(node.name) {
    auto response = arena_->initRoot<understudy::message::ClusterStatus::Node>();
    if (const auto queried = understudy::query_node_status(settings.cluster, node, response))
      status_ = response.asReader().getStatus();
    else
      error_ = queried.error().text;
  }

  understudy::node_observation observation() const { return {name_, status_, error_}; }
  bool is_active() const { return group().getRole() == Role::ACTIVE; }
  /// Returns why the node could not take over or, if it is active, why it does not serve.
  std::string obstacle() const { return status_ ? group().getObstacle().cStr() : error_; }

  /// Returns the node's lines in the status table.
  std::string rows() const {
    using understudy::printable;
    if (!status_) return fmt::format("{:12}  unreachable  {}\n", name_, printable(error_));
    const auto own = group();
    auto text =
        fmt::format("{:12}  {:11}  {:<6}  {:12}  {}\n", name_, understudy::role_name(own.getRole()),
                    own.getEpoch(), own.getLeader().size() == 0 ? "none" : own.getLeader().cStr(),
                    printable(reason()));
    if (const auto warning = status_->getCertificate().getWarning(); warning.size() > 0)
      text += fmt::format("{:12}  {}\n", "", printable(warning.cStr()));
    return text;
  }

 private:
  understudy::message::ServiceStatus::Reader group() const {
    if (!status_ || status_->getServices().size() == 0) return {};
    return status_->getServices()[0];
  }

  std::string reason() const {
    if (group().hasObstacle()) return obstacle();
    if (is_active()) return std::string{"took over: "} + group().getReason().cStr();
    return group().getRole() == Role::PASSIVE ? "ready to take over" : group().getReason().cStr();
  }

  std::string name_;
  std::unique_ptr<capnp::MallocMessageBuilder> arena_ =
      std::make_unique<capnp::MallocMessageBuilder>();
  std::optional<understudy::message::NodeStatus::Reader> status_;  ///< Points into `arena_`.
  std::string error_;
};

/// Returns the node that reports itself as active, or null if no node does.
const understudy::node_config* find_active_node(const config& settings) {
  for (const auto& node : settings.cluster.nodes)
    if (node_report{settings, node}.is_active()) return &node;
  return nullptr;
}

/// Polls `is_done` until it returns true. Returns false if `timeout` passes first.
bool await(std::chrono::nanoseconds timeout, const std::function<bool()>& is_done) {
  const auto deadline = std::chrono::steady_clock::now() + timeout;
  while (!is_done()) {
    if (std::chrono::steady_clock::now() >= deadline) return false;
    std::this_thread::sleep_for(handover_poll_interval);
  }
  return true;
}

/// Waits for the hook `active` of `node`, which has just become active, and prints `success`.
int await_hook(const config& settings, const understudy::node_config& node,
               const std::string& success) {
  std::string problem;
  const auto serves = [&] {
    const node_report report{settings, node};
    if (report.is_active()) problem = report.obstacle();
    return report.is_active() && problem.empty();
  };
  // The hook may have to wait for the hook of the previous role.
  if (!await(handover_timeout + settings.hooks.timeout * 2, serves))
    return understudy::report_failure(
        success + ", but " + (problem.empty() ? "no longer reports itself as active" : problem));
  understudy::print_line("{}", success);
  return exit_ok;
}

std::string verdict_lines(const config& settings, const std::vector<node_report>& reports) {
  std::vector<understudy::node_observation> observations;
  for (const auto& each : reports)
    if (auto seen = each.observation(); settings.cluster.find_node(seen.name)->admin.port != 0)
      observations.push_back(std::move(seen));
  const auto layout = layout_of(settings);
  std::string text;
  auto found = findings_of(understudy::assess_cluster(layout, observations));
  found.front() = verdict_of(found);
  for (const auto& each : found) {
    const bool is_warning = !text.empty() && each.level == understudy::health_level::healthy;
    text += fmt::format("{}: {}\n", is_warning ? "warning" : name_of(each.level),
                        understudy::printable(each.reason));
    if (!each.next_step.empty())
      text += fmt::format("  next step: {}\n", understudy::printable(each.next_step));
  }
  return text;
}

/// Prints the status document of the first node that responds.
int print_status_document(const config& settings) {
  understudy::discovered_cluster cluster{settings.cluster};
  for (const auto& node : settings.cluster.nodes)
    if (cluster.contact.empty() && node_report{settings, node}.observation().status)
      cluster.contact = node.name;
  capnp::MallocMessageBuilder arena;
  auto document = arena.initRoot<understudy::message::ClusterStatus>();
  collect_cluster_status(cluster, document, layout_of(settings));
  understudy::print_document(understudy::to_json_document(document.asReader()));
  int active = 0;
  for (const auto node : document.asReader().getNodes())
    for (const auto group : node.getStatus().getServices())
      active += group.getRole() == Role::ACTIVE;
  return active == 1 ? exit_ok : exit_failed;
}

}  // namespace

int show_status(const config& settings, bool json) {
  if (json) return print_status_document(settings);
  std::vector<node_report> reports;
  std::string rows =
      fmt::format("{:12}  {:11}  {:6}  {:12}  REASON\n", "NODE", "ROLE", "EPOCH", "ACTIVE");
  for (const auto& node : settings.cluster.nodes)
    rows += reports.emplace_back(settings, node).rows();
  understudy::print_document(rows + verdict_lines(settings, reports));
  return std::ranges::count_if(reports, &node_report::is_active) == 1 ? exit_ok : exit_failed;
}

// Sends the request only to the active node. If every node received the request, the successor
// would hand the addresses back.
int hand_over(const config& settings) {
  const auto* previous = find_active_node(settings);
  if (previous == nullptr) return understudy::report_failure("no node reports itself as active");
  if (const auto exit_code = post_to_node(settings, previous->name, "/api/v1/handover");
      exit_code != exit_ok)
    return exit_code;
  const understudy::node_config* current = nullptr;
  const auto has_moved = [&] {
    current = find_active_node(settings);
    return current != nullptr && current != previous;
  };
  if (!await(handover_timeout, has_moved))
    return understudy::report_failure("no node reports a takeover from " + previous->name +
                                      "; run guard status to see the roles of the other nodes");
  return await_hook(settings, *current, current->name + " took over from " + previous->name);
}

int take_over(const config& settings, const std::string& name, bool without_fence) {
  const auto* node = settings.cluster.find_node(name);
  if (node == nullptr)
    return understudy::usage_error(understudy::unknown_node_message(settings.cluster, name));
  if (without_fence && settings.hooks.fence.empty())
    return understudy::usage_error("--without-fence: " + settings.cluster.file +
                                   " has no hook fence; omit this option");
  if (const auto* active = find_active_node(settings); active != nullptr && active != node)
    return understudy::report_failure(active->name + " is active; repair the network between " +
                                      "the nodes, or run guard handover");
  if (const auto exit_code = post_to_node(
          settings, name, without_fence ? "/api/v1/takeover/without-fence" : "/api/v1/takeover");
      exit_code != exit_ok)
    return exit_code;
  const auto fences = settings.hooks.fence.empty() ? 0 : settings.nodes.size() - 1;
  // Outwait the overrule, so that it has no effect after this command has reported a failure.
  const auto timeout =
      std::chrono::seconds{1} + understudy::active_passive::rules::overrule_time(
                                    settings.timing, settings.hooks.timeout, fences);
  if (await(timeout, [&] { return node_report{settings, *node}.is_active(); }))
    return await_hook(settings, *node, name + " took over");
  const auto obstacle = node_report{settings, *node}.obstacle();
  return understudy::report_failure(
      name + " has not reported a takeover" + (obstacle.empty() ? "" : ": " + obstacle) +
      ", and this command has no further effect; run guard status to see the next step");
}

int set_maintenance(const config& settings, const std::string& name, bool enabled) {
  const auto* node = settings.cluster.find_node(name);
  const auto exit_code =
      post_to_node(settings, name, enabled ? "/api/v1/maintenance/on" : "/api/v1/maintenance/off");
  const auto has_moved = [&] {
    const auto* current = find_active_node(settings);
    return current != nullptr && current != node;
  };
  if (exit_code == exit_ok && enabled && !await(handover_timeout, has_moved))
    return understudy::report_failure(
        name + " is in maintenance, but no other node reports itself as active; run guard status");
  return exit_code;
}

int post_to_node(const config& settings, const std::string& name, const std::string& path) {
  const auto* node = settings.cluster.find_node(name);
  if (node == nullptr)
    return understudy::usage_error(understudy::unknown_node_message(settings.cluster, name));
  if (node->admin.port == 0)
    return understudy::usage_error(settings.cluster.file + ": node " + name +
                                   " has no admin address and cannot receive commands");
  auto response =
      understudy::call_node(settings.cluster, *node, {"POST", path, "{}"}, admin_timeout);
  if (response && response->status == 202) return exit_ok;
  return understudy::report_failure(name + ": " +
                                    (response ? response->body : response.error().text));
}

int print_config_summary(const config& settings) {
  std::string names;
  for (const auto& node : settings.cluster.nodes)
    names += (names.empty() ? "" : ", ") + node.name +
             (settings.nodes.at(node.name).witness ? " (witness)" : "");
  std::string addresses;
  for (const auto& each : settings.addresses)
    addresses += (addresses.empty() ? "" : ", ") + to_string(each);
  understudy::print_line("{} is valid: {} on one of the nodes {}", settings.cluster.file,
                         addresses.empty() ? "no addresses, only the hooks" : addresses, names);
  // Only a warning, because the file may be meant for other machines.
  const auto look_for = [](const char* key, const std::vector<std::string>& command) {
    if (command.empty()) return;
    if (const auto found = check_program(command.front()); !found)
      understudy::print_line("warning: hook.{} cannot run on this machine: {}", key,
                             found.error().text);
  };
  look_for("active", settings.hooks.active);
  look_for("passive", settings.hooks.passive);
  look_for("fault", settings.hooks.fault);
  look_for("fence", settings.hooks.fence);
  for (const auto& file : program_files_of(settings))
    if (understudy::is_writable_by_others(file))
      understudy::print_line("warning: other users of this machine can change {}; run chmod go-w",
                             file);
  return exit_ok;
}

}  // namespace guard
