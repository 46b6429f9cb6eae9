// INFO: reports on this node's frontend. The node's HTTP API reports on the cluster.
#include "apps/kv/commands/command_context.hpp"
#include "apps/kv/frontend/local/local_call.hpp"
#include "apps/kv/scans/keyspace.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

namespace kv {

namespace {

using info_fields = std::vector<std::pair<std::string_view, std::string>>;

struct info_section {
  std::string_view name;
  info_fields fields;
};

/// The fields that client libraries read when they connect. A user with a prefix gets only these
/// fields, because the other fields reveal the activity of other users.
constexpr std::string_view fields_for_libraries[] = {
    "redis_version", "redis_mode", "maxmemory_policy", "loading", "role", "cluster_enabled"};

/// Formats a size as Redis does, such as "1.50M".
std::string human_bytes(std::uint64_t bytes) {
  if (bytes < 1024) return std::to_string(bytes) + "B";
  auto size = static_cast<double>(bytes) / 1024;
  std::string_view units = "KMGTPE";
  for (; size >= 1024; size /= 1024) units.remove_prefix(1);
  return fmt::format("{:.2f}{}", size, units.front());
}

info_fields memory_fields(const server_info& server) {
  const auto memory = server.memory();
  const auto peak = server.memory_peak = std::max(server.memory_peak, memory.used);
  const auto fragmentation = static_cast<double>(memory.resident) /
                             static_cast<double>(std::max<std::uint64_t>(memory.used, 1));
  return {{"used_memory", std::to_string(memory.used)},
          {"used_memory_human", human_bytes(memory.used)},
          {"used_memory_rss", std::to_string(memory.resident)},
          {"used_memory_rss_human", human_bytes(memory.resident)},
          {"used_memory_peak", std::to_string(peak)},
          {"used_memory_peak_human", human_bytes(peak)},
          {"used_memory_dataset", std::to_string(memory.records)},
          {"maxmemory", std::to_string(memory.limit)},
          {"maxmemory_human", human_bytes(memory.limit)},
          {"maxmemory_policy", "noeviction"},
          {"mem_fragmentation_ratio", fmt::format("{:.2f}", fragmentation)},
          {"mem_clients_normal", std::to_string(server.buffer_bytes)}};
}

std::vector<info_section> info_sections(const server_info& server) {
  const auto uptime = (server.now() - server.started_at) / std::chrono::seconds{1};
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
        {"maxclients", std::to_string(server.clients_max)},
        {"blocked_clients", "0"}}},
      {"Memory", memory_fields(server)},
      {"Persistence", {{"loading", server.loading ? "1" : "0"}}},
      {"Stats",
       {{"total_connections_received", std::to_string(server.connections_total)},
        {"total_commands_processed", std::to_string(server.commands_total)},
        {"instantaneous_ops_per_sec", std::to_string(server.commands_per_second)},
        {"rejected_connections", std::to_string(server.rejected_connections)},
        {"evicted_clients", std::to_string(server.evicted_clients)},
        {"evicted_keys", "0"},
        {"pubsub_channels", "0"},
        {"pubsub_patterns", "0"}}},
      {"Replication", {{"role", "master"}, {"connected_slaves", "0"}}},
      {"Cluster", {{"cluster_enabled", "0"}}},
  };
}

/// `arguments` includes the command's name.
bool is_section_requested(std::span<const std::string_view> arguments, std::string_view section) {
  return arguments.size() == 1 ||
         std::ranges::any_of(arguments.subspan(1), [&](std::string_view name) {
           return equals_ignoring_case(name, section) || equals_ignoring_case(name, "ALL") ||
                  equals_ignoring_case(name, "DEFAULT") || equals_ignoring_case(name, "EVERYTHING");
         });
}

bool may_read_metrics(const session& client, const server_info& server) {
  return !server.users || server.users->find(client.login)->allows(understudy::user_role::monitor);
}

void begin_section(std::string& text, std::string_view name) {
  text.append(text.empty() ? "# " : "\r\n# ").append(name).append("\r\n");
}

}  // namespace

std::string local_info_text(std::span<const std::string_view> arguments, const session& client,
                            const server_info& server) {
  const bool is_restricted = !may_read_metrics(client, server);
  std::string text;
  for (auto& [name, fields] : info_sections(server)) {
    if (is_restricted)
      std::erase_if(fields, [](const auto& field) {
        return std::ranges::count(fields_for_libraries, field.first) == 0;
      });
    if (fields.empty() || !is_section_requested(arguments, name)) continue;
    begin_section(text, name);
    for (const auto& [key, value] : fields)
      text.append(key).append(":").append(value).append("\r\n");
  }
  return text;
}

bool info_needs_keyspace(std::span<const std::string_view> arguments, const session& client,
                         const server_info& server) {
  return is_section_requested(arguments, "Keyspace") && may_read_metrics(client, server) &&
         !server.loading && client.rejected_settings == 0;
}

std::string with_keyspace(std::string text, Reply::Reader reply) {
  const auto counts = read_keyspace(reply);
  if (!counts) return text;
  begin_section(text, "Keyspace");
  if (counts->keys == 0) return text;
  const auto divisor = static_cast<double>(std::max<std::int64_t>(counts->expiring_keys, 1));
  return text + fmt::format("db0:keys={},expires={},avg_ttl={:.0f}\r\n", counts->keys,
                            counts->expiring_keys, counts->ttl_ms_sum / divisor);
}

void local_commands::info(local_call& c) {
  c.writer.verbatim(local_info_text(c.arguments, c.client, c.server));
}

}  // namespace kv
