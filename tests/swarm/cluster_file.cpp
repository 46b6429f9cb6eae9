#include "tests/swarm/cluster_file.hpp"

#include <fmt/format.h>

namespace understudy::swarm {
namespace {

using key_values = std::vector<std::pair<std::string, names>>;

const key_values log_keys{{"snapshot_bytes", {"65536", "65536", "300000"}},
                          {"retain_bytes", {"0", "0", "100000"}},
                          {"retain_seconds", {"0", "3", "300000000"}},
                          {"segment_bytes", {"65536", "65536", "500000"}},
                          {"snapshot_bytes_per_second", {"65536", "1000000", "1000000000000"}},
                          {"snapshot_transfers_max", {"2", "64"}},
                          {"loss_journal_bytes", {"65536", "1000000000000"}}};
const key_values move_keys{{"rebuild_after_seconds", {"1", "5", "2678400"}},
                           {"bytes_per_second", {"65536", "1000000", "1000000000000"}}};
const key_values service_keys{{"acknowledge", {"'async'", "'quorum'", "'all'"}},
                              {"reads", {"'local'", "'quorum'", "'all'", "'50ms'"}},
                              {"durability", {"'interval'", "'fsync'"}},
                              {"sync_interval_ms", {"1", "2000"}},
                              {"in_sync_lag_ms", {"40", "300", "3000"}},
                              {"read_lease", {"true"}},
                              {"clock_drift_ppm", {"100", "100000", "500000"}},
                              {"replicas", {"1", "2", "3", "3", "3", "4", "5"}},
                              // Only scenario::expires_keys may drop a key before its retry.
                              {"idempotency_seconds", {"100000000", "2147483647"}},
                              {"coordinator", {"'client'"}}};
const key_values lease_keys{
    {"safety", {"'heartbeat'", "'lease'"}}, {"missed_heartbeats", {"3", "10"}},
    {"lease_ms", {"400", "5000"}},          {"drift_ppm", {"100", "100000"}},
    {"drain_ms", {"10", "8000"}},           {"requests_max", {"3", "100000"}}};

/// Returns half and twice the profile's value for each duration.
key_values timing_keys(const timing& usual) {
  const auto around = [](std::chrono::milliseconds value) {
    return names{std::to_string(value.count() / 2), std::to_string(value.count() * 2)};
  };
  return {{"heartbeat_ms", around(usual.heartbeat)},
          {"heartbeat_timeout_ms", around(usual.heartbeat_timeout)},
          {"phi_threshold", {"3", "100"}},
          {"leader_heartbeat_ms", around(usual.leader_heartbeat)},
          {"election_timeout_min_ms", around(usual.election_timeout_min)},
          {"request_timeout_ms", around(usual.request_timeout)},
          {"stall_timeout_ms", around(usual.stall_timeout)}};
}

/// Applies `edit` to `file`, unless the parser rejects the result.
void try_edit(cluster_file& file, const std::function<void(cluster_file&)>& edit) {
  auto edited = file;
  edit(edited);
  if (edited.parse()) file = std::move(edited);
}

void draw_keys(cluster_file& file, choices& draw, const std::string& table, const key_values& keys,
               double share) {
  for (const auto& each : keys)
    if (const auto value = draw.pick(table + "." + each.first, {}, each.second, share);
        !value.empty())
      try_edit(file, [&](cluster_file& edited) {
        (file.nodes.contains(table) ? edited.nodes : edited.shared)[table][each.first] = value;
      });
}

names replicated_tables(const cluster_file& file) {
  names tables{"service.kv", "service.shop", "service.depot"};
  std::erase_if(tables, [&](const auto& each) { return !file.shared.contains(each); });
  return tables;
}

/// Draws the keys of a service that never change.
void draw_layout(cluster_file& file, choices& draw, const std::string& table) {
  // Clock jumps of up to 30 hours would expire keys of the default age.
  file.shared[table]["idempotency_seconds"] = "31536000";
  draw_keys(file, draw, table,
            {{"replication", {"'leader-leader'", "'leaderless'"}},
             {"conflicts", {"'siblings'"}},
             {"partitions", {"2", "2", "3", "3", "4", "6"}}},
            0.5);
  if (const auto many = draw.pick(table + ".many_partitions", 0, {13, 13, 32, 64}, 0.02))
    file.shared[table]["partitions"] = std::to_string(many);
}

void draw_services(cluster_file& file, choices& draw) {
  if (draw.on("shop", 0.6)) file.shared["service.shop"];
  if (file.shared.contains("service.shop") && draw.on("depot", 0.3)) file.shared["service.depot"];
  if (!file.shared.contains("service.shop") || draw.on("kv", 0.3)) file.shared["service.kv"];
  if (draw.on("desk", 0.3)) file.shared["singleton.desk"];
  if (draw.on("actors", 0.35)) file.shared["singleton.chief"];
  const auto tables = replicated_tables(file);
  if (const auto list =
          draw.pick<std::string>("witnesses", {}, {"['c']", "['a']", "['b', 'e']"}, 0.15);
      !list.empty())
    try_edit(file, [&](cluster_file& edited) {
      for (const auto& each : tables) edited.shared[each]["witnesses"] = list;
    });
  for (const auto& each : tables) draw_layout(file, draw, each);
  if (draw.on("addresses", 0.3))
    try_edit(file, [&](cluster_file& edited) {
      edited.shared[tables.front()].insert({{"failover", "'active-passive'"},
                                            {"addresses", "['192.0.2.1/24']"},
                                            {"interface", "'eth0'"}});
    });
  for (const auto& each :
       {tables.front(), std::string{"singleton.desk"}, std::string{"singleton.chief"}})
    if (file.shared.contains(each) &&
        (each.starts_with("singleton.") || file.shared[each].contains("addresses")))
      draw_keys(file, draw, each, lease_keys, 0.3);
}

}  // namespace

void cluster_file::add_node(const std::string& name) {
  nodes[name] = {{"address", fmt::format("'127.0.0.1:{}'", 7000 + name.front())},
                 {"data", "'" + name + "'"}};
}

std::string cluster_file::text() const {
  std::string text;
  const auto add = [&](const std::string& header, const table& keys) {
    text += header + "\n";
    for (const auto& [key, value] : keys) text += key + " = " + value + "\n";
  };
  for (const auto& [name, keys] : shared) add("[" + name + "]", keys);
  for (const auto& [name, keys] : nodes) add("[[node]]\nname = '" + name + "'", keys);
  return text;
}

result<cluster_config> cluster_file::parse() const {
  config_schema schema;
  for (const auto& [name, keys] : shared) {
    const auto group = name.substr(name.find('.') + 1);
    if (name.starts_with("service.")) schema.services.push_back(group);
    if (name.starts_with("singleton.")) schema.singletons.push_back(group);
  }
  return parse_config(text(), "swarm.toml", schema);
}

void set_version(cluster_file& file, bool is_second) {
  file.shared.erase("service.counter");
  if (!is_second) return;
  auto& added = file.shared["service.counter"];
  for (const auto& [name, keys] : file.shared)
    if (keys.contains("witnesses")) added["witnesses"] = keys.at("witnesses");
}

void draw_settings(cluster_file& file, choices& draw, double share) {
  // Only a run with all three small limits of the log transfers snapshots.
  if (draw.on("short_log", share))
    for (const auto& [key, values] : log_keys)
      if (key.ends_with("_bytes")) file.shared["log"][key] = values.front();
  draw_keys(file, draw, "log", log_keys, share / 2);
  draw_keys(file, draw, "moves", move_keys, share);
  if (draw.on("timing", share / 2))
    draw_keys(file, draw, "timing", timing_keys(*timing::profile(file.parse()->profile)), 0.5);
  for (const auto& each : replicated_tables(file)) draw_keys(file, draw, each, service_keys, share);
}

void draw_node(cluster_file& file, choices& draw, const std::string& name) {
  if (draw.on("priorities", file.shared.contains("singleton.chief") ? 0.6 : 0.3))
    draw_keys(file, draw, name, {{"priority", {"2", "3", "100"}}}, 0.5);
  if (draw.on("weights", 0.2)) draw_keys(file, draw, name, {{"weight", {"2", "1000"}}}, 0.5);
  if (draw.on("zones", 0.3)) draw_keys(file, draw, name, {{"zone", {"'x'", "'y'", "'z'"}}}, 0.9);
  if (draw.on("hosts", 0.1)) draw_keys(file, draw, name, {{"host", {"'h1'", "'h2'"}}}, 0.5);
}

cluster_file draw_cluster_file(choices& draw) {
  cluster_file file;
  file.shared["cluster"] = {{"name", "'simulated'"}};
  file.shared["log"] = {{"segment_bytes", "262144"}};  // Simulated disks lie in memory.
  const auto count = draw.pick("nodes", 3, {1, 1, 2, 2, 4, 4, 5, 5, 5, 6, 7}, 0.6);
  for (int i = 0; i < count; ++i) file.add_node({static_cast<char>('a' + i)});
  draw_services(file, draw);
  draw_keys(file, draw, "cluster", {{"profile", {"'fast'", "'lan'", "'lan'", "'lan'", "'wan'"}}},
            0.7);
  draw_keys(file, draw, "cluster", {{"users", {"'users.toml'"}}, {"auto_init", {"false"}}}, 0.5);
  for (int i = 0; i < count; ++i) draw_node(file, draw, {static_cast<char>('a' + i)});
  draw_settings(file, draw, 0.5);
  // The program sets its hook if the file has `sample`. The collector is never reachable.
  draw_keys(file, draw, "tracing", {{"sample", {"0.2", "1", "1"}}}, 0.4);
  if (file.shared.contains("tracing"))
    draw_keys(file, draw, "tracing", {{"endpoint", {"'http://collector/v1/traces'"}}}, 0.3);
  return file;
}

}  // namespace understudy::swarm
