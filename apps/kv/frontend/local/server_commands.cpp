// INFO and CONFIG: report on this node's frontend. The node's HTTP API reports on the cluster.
#include "apps/kv/commands/command_context.hpp"
#include "apps/kv/frontend/local/local_call.hpp"
#include "apps/kv/scans/glob.hpp"

#include <algorithm>
#include <utility>
#include <vector>

namespace kv {

namespace {

using key_value_list = std::vector<std::pair<std::string, std::string>>;

struct info_section {
  std::string_view name;
  key_value_list lines;
};

std::vector<info_section> info_sections(const server_info& server) {
  const auto uptime = (server.now() - server.started_at) / std::chrono::seconds{1};
  const auto memory = server.memory();
  return {
      {"Server",
       {{"redis_version", "7.0.15"},
        {"redis_mode", "standalone"},
        {"understudy_node", server.node},
        {"understudy_cluster", server.cluster},
        {"tcp_port", std::to_string(server.port)},
        {"uptime_in_seconds", std::to_string(uptime)},
        {"uptime_in_days", std::to_string(uptime / 86'400)}}},
      {"Clients",
       {{"connected_clients", std::to_string(server.clients)},
        {"maxclients", std::to_string(server.clients_max)}}},
      {"Memory",
       {{"used_memory", std::to_string(memory.used)},
        {"used_memory_rss", std::to_string(memory.resident)},
        {"used_memory_dataset", std::to_string(memory.records)},
        {"maxmemory", std::to_string(memory.limit)},
        {"maxmemory_policy", "noeviction"}}},
      {"Persistence", {{"loading", server.loading ? "1" : "0"}}},
      {"Stats",
       {{"total_connections_received", std::to_string(server.connections_total)},
        {"total_commands_processed", std::to_string(server.commands_total)}}},
      {"Replication", {{"role", "master"}, {"connected_slaves", "0"}}},
      {"Cluster", {{"cluster_enabled", "0"}}},
  };
}

bool is_section_requested(std::span<const std::string_view> names, std::string_view section_name) {
  if (names.empty()) return true;
  std::string upper{section_name};
  for (auto& c : upper)
    if (c >= 'a' && c <= 'z') c = static_cast<char>(c - 'a' + 'A');
  return std::any_of(names.begin(), names.end(), [&](std::string_view name) {
    return equals_ignore_case(name, upper) || equals_ignore_case(name, "ALL") ||
           equals_ignore_case(name, "DEFAULT") || equals_ignore_case(name, "EVERYTHING");
  });
}

/// Returns the parameters that clients and tools commonly query. All parameters are read-only.
key_value_list config_values(const server_info& server) {
  return {
      {"appendonly", "yes"},
      {"databases", "1"},
      {"maxclients", std::to_string(server.clients_max)},
      {"maxmemory", std::to_string(server.memory().limit)},
      {"maxmemory-policy", "noeviction"},
      {"port", std::to_string(server.port)},
      {"proto-max-bulk-len", std::to_string(limits::value_bytes)},
      {"requirepass", ""},
      {"save", ""},
      {"timeout", "0"},
  };
}

void config_get(local_call& c) {
  constexpr std::size_t patterns_max = 1024;
  if (c.arguments.size() - 2 > patterns_max) return c.writer.error("ERR more than 1024 patterns");
  glob_matcher glob;
  key_value_list found;
  for (auto& [name, value] : config_values(c.server)) {
    const auto match = std::find_if(
        c.arguments.begin() + 2, c.arguments.end(), [&glob, &key = name](std::string_view pattern) {
          return glob.matches(to_lower(pattern.substr(0, glob_matcher::pattern_bytes_max + 1)),
                              key);
        });
    if (glob.error() != nullptr) return c.writer.error(glob.error());
    if (match == c.arguments.end()) continue;
    // A literal name is returned in the client's spelling.
    const bool pattern = match->find_first_of("*?[") != std::string_view::npos;
    found.emplace_back(pattern ? name : std::string{*match}, value);
  }
  c.writer.map(found.size());
  for (const auto& [name, value] : found) {
    c.writer.bulk(name);
    c.writer.bulk(value);
  }
}

void config_set(local_call& c) {
  if (c.arguments.size() % 2 != 0) return c.writer.error(text::syntax);
  const std::string name{c.arguments[2].substr(0, c.arguments[2].find('\0'))};
  const auto values = config_values(c.server);
  const bool known = std::any_of(values.begin(), values.end(),
                                 [&](const auto& each) { return each.first == to_lower(name); });
  if (!known)
    return c.writer.error("ERR Unknown option or number of arguments for CONFIG SET - '" + name +
                          "'");
  c.writer.error("ERR CONFIG SET failed (possibly related to argument '" + name +
                 "') - can't set immutable config");
}

constexpr std::string_view config_help_lines[] = {
    "CONFIG <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "GET <pattern>",
    "    Returns the parameters that match a glob-like pattern, and their values.",
    "SET <directive> <value>",
    "    Not supported. Edit the configuration file instead.",
    "RESETSTAT",
    "    Accepted for compatibility. Has no effect.",
    "HELP",
    "    Prints this help.",
};

constexpr subcommand config_commands[] = {
    {"GET", -3, config_get},
    {"SET", -4, config_set},
    {"RESETSTAT", 2, [](local_call& c) { c.writer.ok(); }},
    {"HELP", 2, [](local_call& c) { write_help(c, config_help_lines); }},
};

}  // namespace

void local_commands::info(local_call& c) {
  std::string text;
  for (const auto& [name, lines] : info_sections(c.server)) {
    if (!is_section_requested(c.arguments.subspan(1), name)) continue;
    if (!text.empty()) text += "\r\n";
    text.append("# ").append(name).append("\r\n");
    for (const auto& [key, value] : lines)
      text.append(key).append(":").append(value).append("\r\n");
  }
  c.writer.verbatim(text);
}

void local_commands::config(local_call& c) {
  run_subcommand(c, "CONFIG", config_commands);
}

}  // namespace kv
