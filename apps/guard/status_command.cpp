#include "actors/node/admin/admin_client.hpp"
#include "actors/node/admin/json.hpp"
#include "apps/guard/commands.hpp"
#include "runtime/config/command_line.hpp"

#include <capnp/message.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <string>
#include <thread>
#include <vector>

#include "messages/status.capnp.h"

namespace guard {

namespace {

constexpr std::chrono::milliseconds admin_timeout{2500};
/// The time that a handover may take before the command fails, and the interval between status
/// polls.
constexpr std::chrono::milliseconds handover_timeout{3000};
constexpr std::chrono::milliseconds handover_poll_interval{50};

understudy::result<std::string> fetch_status(const config& settings,
                                             const understudy::node_config& node) {
  if (node.admin.port == 0)
    return understudy::failure{understudy::errc::not_found, "the node has no admin address"};
  auto response =
      understudy::call_node(settings.cluster, node, {"GET", "/api/v1/status", ""}, admin_timeout);
  if (!response) return response.error();
  if (response->status != 200)
    return understudy::failure{understudy::errc::unreachable,
                               "the node responded with " + response->body};
  return response->body;
}

/// The status of an active-passive group as reported by one node.
struct group_row {
  std::string role;
  std::uint64_t epoch = 0;
  std::string active;
};

understudy::result<std::vector<group_row>> parse_groups(const understudy::node_config& node,
                                                        const std::string& body) {
  capnp::MallocMessageBuilder arena;
  auto status = arena.initRoot<understudy::message::NodeStatus>();
  if (auto parsed = understudy::from_json(body, status, understudy::unknown_fields::skip); !parsed)
    return parsed.error();
  const std::string responder = status.asReader().getNode();
  if (responder != node.name)
    return understudy::failure{understudy::errc::unreachable,
                               "node " + responder + " responds at this node's address"};
  std::vector<group_row> rows;
  for (auto group : status.asReader().getServices())
    rows.push_back({group.getRole().cStr(), group.getEpoch(), group.getLeader().cStr()});
  return rows;
}

understudy::result<std::vector<group_row>> fetch_groups(const config& settings,
                                                        const understudy::node_config& node) {
  const auto body = fetch_status(settings, node);
  if (!body) return body.error();
  return parse_groups(node, *body);
}

bool has_active(const std::vector<group_row>& rows) {
  return std::ranges::any_of(rows, [](const group_row& row) { return row.role == "active"; });
}

/// Prints the table rows of one node. Returns true if the node reports itself as active.
bool print_rows(const std::string& name, const understudy::result<std::vector<group_row>>& rows) {
  if (!rows) {
    std::printf("%-12s  unreachable  %s\n", name.c_str(), rows.error().text.c_str());
    return false;
  }
  for (const auto& row : *rows)
    std::printf("%-12s  %-11s  %-6llu  %s\n", name.c_str(), row.role.c_str(),
                static_cast<unsigned long long>(row.epoch),
                row.active.empty() ? "none" : row.active.c_str());
  return has_active(*rows);
}

/// Returns the node that reports itself as active, or null if no node does.
const understudy::node_config* find_active_node(const config& settings) {
  for (const auto& node : settings.cluster.nodes)
    if (const auto rows = fetch_groups(settings, node); rows && has_active(*rows)) return &node;
  return nullptr;
}

}  // namespace

int show_status(const config& settings, bool json) {
  bool active = false;
  if (!json) std::printf("%-12s  %-11s  %-6s  %s\n", "NODE", "ROLE", "EPOCH", "ACTIVE");
  std::string objects;
  for (const auto& node : settings.cluster.nodes) {
    const auto body = fetch_status(settings, node);
    const auto rows =
        body ? parse_groups(node, *body) : understudy::result<std::vector<group_row>>{body.error()};
    if (json) {
      objects += (objects.empty() ? "" : ",") +
                 (rows ? *body
                       : "{\"node\":" + understudy::to_json(node.name) +
                             ",\"error\":" + understudy::to_json(rows.error().text) + "}");
      active = active || (rows && has_active(*rows));
    } else {
      active = print_rows(node.name, rows) || active;
    }
  }
  if (json) std::printf("[%s]\n", objects.c_str());
  return active ? exit_ok : exit_failed;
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
      std::printf("%s took over from %s\n", current->name.c_str(), previous->name.c_str());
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
  std::printf("%s is valid: %s on one of the nodes %s\n", settings.cluster.file.c_str(),
              addresses.c_str(), names.c_str());
  return exit_ok;
}

}  // namespace guard
