#include "actors/replica/reporting.hpp"
#include "apps/cli/admin_client.hpp"
#include "apps/cli/cluster_status.hpp"
#include "apps/cli/output.hpp"
#include "apps/guard/commands.hpp"
#include "runtime/config/command_line.hpp"
#include "runtime/json/json.hpp"
#include "runtime/printable.hpp"

#include <capnp/message.h>
#include <fmt/format.h>

#include <chrono>
#include <cstdio>
#include <string>
#include <thread>

#include "actors/http/api.capnp.h"

namespace guard {

namespace {

constexpr std::chrono::milliseconds admin_timeout{2500};
/// The time that a handover may take before the command fails, and the interval between status
/// polls.
constexpr std::chrono::milliseconds handover_timeout{3000};
constexpr std::chrono::milliseconds handover_poll_interval{50};

/// The result of asking one node for its status.
struct node_report {
  bool is_active = false;
  std::string row;   ///< The node's line in the status table.
  std::string json;  ///< The node's status, or the node's name and the error.
};

node_report query(const config& settings, const understudy::node_config& node) {
  capnp::MallocMessageBuilder arena;
  auto response = arena.initRoot<understudy::message::ClusterStatus::Node>();
  if (const auto queried = understudy::query_node_status(settings.cluster, node, response);
      !queried)
    return {false,
            fmt::format("{:12}  unreachable  {}\n", node.name,
                        understudy::printable(queried.error().text)),
            understudy::make_json<understudy::message::UnreachableNode>([&](auto out) {
              out.setNode(node.name);
              out.setError(queried.error().text);
            })};
  const auto status = response.asReader().getStatus();
  node_report report{false, "", understudy::to_json(status)};
  for (const auto group : status.getServices()) {
    report.is_active |= group.getRole() == understudy::message::Role::ACTIVE;
    report.row += fmt::format("{:12}  {:11}  {:<6}  {}\n", node.name,
                              understudy::role_name(group.getRole()), group.getEpoch(),
                              group.getLeader().size() == 0 ? "none" : group.getLeader().cStr());
    if (group.getReason().startsWith("cannot authenticate"))
      report.row += fmt::format("{:12}  {}\n", "", understudy::printable(group.getReason().cStr()));
  }
  if (const auto warning = status.getCertificate().getWarning(); warning.size() > 0)
    report.row += fmt::format("{:12}  {}\n", "", understudy::printable(warning.cStr()));
  return report;
}

/// Returns the node that reports itself as active, or null if no node does.
const understudy::node_config* find_active_node(const config& settings) {
  for (const auto& node : settings.cluster.nodes)
    if (query(settings, node).is_active) return &node;
  return nullptr;
}

}  // namespace

int show_status(const config& settings, bool json) {
  bool any_active = false;
  std::string rows = fmt::format("{:12}  {:11}  {:6}  ACTIVE\n", "NODE", "ROLE", "EPOCH");
  std::string objects;
  for (const auto& node : settings.cluster.nodes) {
    const auto report = query(settings, node);
    any_active |= report.is_active;
    rows += report.row;
    objects += (objects.empty() ? "" : ",") + report.json;
  }
  understudy::print_document(json ? "[" + objects + "]\n" : rows);
  return any_active ? exit_ok : exit_failed;
}

// Sends the request only to the active node. If every node received the request, the successor
// would hand the addresses back.
int hand_over(const config& settings) {
  const auto* previous = find_active_node(settings);
  if (previous == nullptr) return understudy::report_failure("no node is active");
  if (const auto exit_code = post_to_node(settings, previous->name, "/api/v1/handover");
      exit_code != exit_ok)
    return exit_code;
  const auto deadline = std::chrono::steady_clock::now() + handover_timeout;
  while (std::chrono::steady_clock::now() < deadline) {
    if (const auto* current = find_active_node(settings);
        current != nullptr && current != previous) {
      understudy::print_line("{} took over from {}", current->name, previous->name);
      return exit_ok;
    }
    std::this_thread::sleep_for(handover_poll_interval);
  }
  return understudy::report_failure("no node took over from " + previous->name +
                                    "; run guard status to see the roles of the other nodes");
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
  understudy::print_line("{} is valid: {} on one of the nodes {}", settings.cluster.file, addresses,
                         names);
  return exit_ok;
}

}  // namespace guard
