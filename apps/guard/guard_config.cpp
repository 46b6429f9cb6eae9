#include "apps/guard/guard_config.hpp"

#include "runtime/config_file/common_tables.hpp"
#include "runtime/config_file/group_tables.hpp"
#include "runtime/config_file/node_validator.hpp"
#include "runtime/config_file/setting_values.hpp"
#include "runtime/core/config/address_config.hpp"
#include "runtime/core/config/file_paths.hpp"
#include "runtime/core/config/toml_file.hpp"
#include "runtime/health_checks/check_reader.hpp"

#include <algorithm>
#include <filesystem>

namespace guard {

namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using understudy::toml_reader;
using understudy::active_passive::safety;

constexpr std::int64_t day_ms = 86'400'000;

milliseconds read_ms(const toml_reader& from, const char* key, understudy::duration fallback,
                     std::int64_t low = 1) {
  return milliseconds{from.integer_or(key, low, day_ms,
                                      std::chrono::duration_cast<milliseconds>(fallback).count())};
}

/// Returns the default timing of a profile. Failover takes up to 100 ms (local), 600 ms (lan) or 3
/// s (wan).
understudy::active_passive::group_timing profile_timing(const std::string& profile) {
  understudy::active_passive::group_timing timing;
  if (profile == "lan") timing.heartbeat = milliseconds{150};
  if (profile == "wan") timing.heartbeat = milliseconds{800};
  return timing;
}

void read_vip(const toml_reader& file, config& out) {
  const auto from = file.table("vip");
  if (!from) file.fail("vip", "missing; add a table [vip] with the addresses");
  from->allow_only({"addresses", "safety", "heartbeat_ms", "missed_heartbeats", "lease_ms",
                    "drift_ppm", "preempt", "preempt_delay_ms", "announce_every_s",
                    "kernel_lifetime_s", "flap_max", "flap_window_s", "startup_listen_ms"});
  if (!from->has("addresses") || !from->strings_or("addresses", {}).empty())
    out.addresses = understudy::read_addresses(*from);
  // Neither value is a safe default: nodes that differ in it during an upgrade can both be active.
  if (!from->has("safety"))
    from->fail("safety",
               "missing; write safety = \"lease\", which needs three nodes and keeps at most one "
               "active, or safety = \"heartbeat\", with which a network partition makes two nodes "
               "active. Running nodes of a file without this key use \"heartbeat\"; stop them all "
               "before you change that");
  out.safety = from->choice_or("safety", {"heartbeat", "lease"}, "heartbeat") == "lease"
                   ? safety::lease
                   : safety::heartbeat;
  auto& timing = out.timing = profile_timing(out.cluster.profile);
  timing.heartbeat = read_ms(*from, "heartbeat_ms", timing.heartbeat, 5);
  timing.missed_heartbeats = static_cast<unsigned>(
      from->integer_or("missed_heartbeats", 2, 100, timing.missed_heartbeats));
  timing.lease = read_ms(*from, "lease_ms", timing.heartbeat * 5);
  timing.drift_ppm = from->integer_or("drift_ppm", 0, 100'000, timing.drift_ppm);
  timing.preempt_delay = read_ms(*from, "preempt_delay_ms", timing.preempt_delay, 0);
  timing.announce_interval = seconds{from->integer_or("announce_every_s", 1, 86'400, 60)};
  timing.flap_max = static_cast<unsigned>(from->integer_or("flap_max", 0, 1000, timing.flap_max));
  timing.flap_window = seconds{from->integer_or("flap_window_s", 1, 86'400, 60)};
  timing.startup_listen = understudy::read_startup_listen(
      *from, out.safety == safety::heartbeat || !out.hooks.fence.empty());
  out.preempt = from->boolean_or("preempt", false);
  out.kernel_lifetime_s = static_cast<unsigned>(from->integer_or("kernel_lifetime_s", 0, 3600, 2));
  for (const auto* key : {"lease_ms", "drift_ppm"})
    if (out.safety != safety::lease && from->has(key))
      from->fail(key, "has no effect without a lease; set safety = \"lease\", or remove this key");
  for (const auto* key : {"preempt_delay_ms", "flap_max", "flap_window_s"})
    if (!out.preempt && from->has(key))
      from->fail(key, "has no effect without preemption; set preempt = true, or remove this key");
  if (timing.lease < 3 * timing.heartbeat)
    from->fail("lease_ms",
               "must be at least three times heartbeat_ms, so that two renewals may fail");
}

/// Reads the [server.NAME] tables, which define the health checks that a node must pass to be
/// active.
void read_servers(const toml_reader& file, config& out) {
  for (const auto& [name, from] : file.tables_of("server")) {
    from.allow_only({"address", "check"});
    understudy::check_config fallback;
    if (from.has("address")) fallback.probe.address = understudy::read_endpoint_at(from, "address");
    const auto check_table = from.table("check");
    const auto check =
        check_table ? understudy::read_check(*check_table, fallback, out.cluster) : fallback;
    if (check.probe.kind != understudy::probe_kind::command && !from.has("address"))
      from.fail("address", "missing; the health check needs an address to probe");
    out.checks.push_back({name, check});
  }
}

/// Resolves the `program` of the hook `key`. A name without a slash is searched in PATH.
std::string locate_program(const toml_reader& from, const char* key, const std::string& program) {
  if (program.find('/') == std::string::npos) return program;
  auto path = understudy::path_from_file(*from.location(key).file, program);
  if (const auto part = understudy::find_shell_syntax(path); !part.empty())
    from.fail(key, "only a shell would expand \"" + part + "\"; write the path in full");

  // Otherwise the mistake would show only at a takeover.
  std::error_code ignored;
  if (!std::filesystem::exists(path, ignored) && std::filesystem::exists(program, ignored))
    from.fail(key, "a relative path starts at the directory of this file; write \"" +
                       std::filesystem::absolute(program, ignored).string() + "\"");
  return path;
}

void read_hooks(const toml_reader& file, hook_settings& out) {
  const auto from = file.table("hook");
  if (!from) return;
  from->allow_only({"active", "passive", "fault", "fence", "timeout_ms"});
  const auto read_command = [&](const char* key) {
    auto command = from->strings_or(key, {});
    if (from->has(key) && (command.empty() || command.front().empty()))
      from->fail(key, "names no program; add one, or remove this key");
    if (!command.empty()) command.front() = locate_program(*from, key, command.front());
    return command;
  };
  out.active = read_command("active");
  out.passive = read_command("passive");
  out.fault = read_command("fault");
  out.fence = read_command("fence");
  out.timeout = read_ms(*from, "timeout_ms", out.timeout);
}

void read_node(const toml_reader& from, understudy::node_validator& checks,
               const understudy::local_nodes& own, config& out) {
  auto node = understudy::read_node_table(from, {"second_address"},
                                          {"interface", "priority", "witness"}, own);
  node_settings local;
  local.paths.push_back(node.address);
  if (from.has("second_address")) local.paths.push_back(node.frontends.at("second_address"));
  checks.add(from, node);
  local.witness = from.boolean_or("witness", false);
  if (local.witness && from.has("interface"))
    from.fail("interface", "a witness holds no address; remove this key or witness = true");
  if (!local.witness && !from.has("interface") && !out.addresses.empty())
    from.fail("interface", "missing");
  local.interface = node.interface;
  local.priority = static_cast<unsigned>(from.integer_or("priority", 1, 254, 100));
  out.nodes[node.name] = local;
  out.cluster.nodes.push_back(std::move(node));
}

void validate_nodes(const toml_reader& file, const config& parsed) {
  if (parsed.cluster.nodes.empty())
    file.fail("node", "missing; add a table [[node]] for each node");
  const auto eligible = std::count_if(parsed.nodes.begin(), parsed.nodes.end(),
                                      [](const auto& node) { return !node.second.witness; });
  if (eligible == 0) file.fail("node", "every node is a witness, so no node can become active");
  if (parsed.safety == safety::lease && parsed.cluster.nodes.size() < 3)
    file.fail("vip.safety",
              "\"lease\" needs three nodes, so that a majority is left when one fails; the third "
              "may be a witness");
}

config read_file(const toml_reader& root, const std::string& file,
                 const understudy::local_nodes& own) {
  const auto from = root.with_variables();
  from.allow_only({"cluster", "vip", "server", "hook", "node"});
  config parsed;
  parsed.cluster.file = file;
  understudy::read_cluster_table(
      from, {"name", "profile", "insecure", "users", "anonymous", "http_hosts"},
      {"local", "lan", "wan"}, parsed.cluster);
  read_hooks(from, parsed.hooks);
  read_vip(from, parsed);
  read_servers(from, parsed);
  understudy::node_validator checks{parsed.cluster.insecure, {}};
  for (const auto& node : from.elements_of("node")) read_node(node, checks, own, parsed);
  validate_nodes(from, parsed);
  understudy::check_anonymous_access(from, parsed.cluster, {"second_address"});
  understudy::check_not_node_address(*from.table("vip"), parsed.addresses, parsed.cluster.nodes);
  return parsed;
}

}  // namespace

understudy::result<config> parse(std::string_view text, const std::string& file) {
  return load(understudy::toml_document{text, file});
}

understudy::result<config> load(const understudy::toml_document& file,
                                const understudy::local_nodes& own) {
  return file.read([&](const toml_reader& from) { return read_file(from, file.file(), own); });
}

understudy::cluster_layout layout_of(const config& settings) {
  auto layout = understudy::layout_of(settings.cluster);
  layout.services = {{.name = group_name,
                      .type = understudy::service_layout::kind::address,
                      .uses_lease = settings.safety == safety::lease}};
  return layout;
}

}  // namespace guard
