// CONFIG: reports the settings of this node's frontend.
#include "apps/kv/commands/command_context.hpp"
#include "apps/kv/frontend/local/local_call.hpp"
#include "apps/kv/scans/glob.hpp"

#include <algorithm>
#include <utility>
#include <vector>

namespace kv {

namespace {

using key_value_list = std::vector<std::pair<std::string, std::string>>;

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
    "HELP",
    "    Prints this help.",
};

constexpr subcommand config_commands[] = {
    {"GET", -3, config_get},
    {"SET", -4, config_set},
    {"HELP", 2, [](local_call& c) { write_help(c, config_help_lines); }},
};

}  // namespace

void local_commands::config(local_call& c) {
  run_subcommand(c, "CONFIG", config_commands);
}

}  // namespace kv
