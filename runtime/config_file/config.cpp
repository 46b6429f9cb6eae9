// read_file() reads a configuration in this order, and the functions above it each read one table:
//
// 1. [cluster], whose profile gives the defaults of the timing.
// 2. [timing], [link], [log], [moves] and [tracing].
// 3. [service.NAME] and [[node]].
// 4. The keys that need both services and nodes, such as `witnesses` and `addresses`.
// 5. [singleton.NAME], and the program's own tables.
//
// The first invalid key throws config_error, which the public functions return as an error.
//
// The same code reads an operator's file and the *stored* settings that a node has received from
// its cluster. A file must follow the current rules. Stored settings may date from an earlier
// release, and must keep working, so `is_stored` and `is_received` admit a few retired keys and
// values.

#include <understudy/config.hpp>

#include "runtime/config_file/common_tables.hpp"
#include "runtime/config_file/failure_domains.hpp"
#include "runtime/config_file/node_keys.hpp"
#include "runtime/config_file/node_validator.hpp"
#include "runtime/config_file/shared_settings.hpp"
#include "runtime/core/calls/actor_options.hpp"
#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/core/config/program_state.hpp"
#include "runtime/core/config/toml_file.hpp"

#include <algorithm>
#include <cctype>
#include <locale>
#include <set>

namespace understudy {

namespace {

using std::chrono::milliseconds;

/// The bounds of the settings that are sizes or rates in bytes.
constexpr std::int64_t byte_setting_min = std::int64_t{1} << 16;
constexpr std::int64_t byte_setting_max = std::int64_t{1} << 40;

/// Returns the length of the prefix "http://" or "https://" of `url`, or 0 if it has neither.
std::size_t http_scheme_length(std::string_view url) {
  for (const std::string_view scheme : {"http://", "https://"})
    if (url.starts_with(scheme)) return scheme.size();
  return 0;
}

// -- Timing

void read_duration(const toml_reader& from, const char* key, milliseconds& out) {
  out = milliseconds{from.integer_or(key, 1, hour_ms, out.count())};
}

void read_timing(const toml_reader& from, timing& out) {
  from.allow_only({"heartbeat_ms", "heartbeat_timeout_ms", "phi_threshold", "leader_heartbeat_ms",
                   "election_timeout_min_ms", "stall_timeout_ms", "request_timeout_ms"});
  read_duration(from, "heartbeat_ms", out.heartbeat);
  read_duration(from, "heartbeat_timeout_ms", out.heartbeat_timeout);
  out.phi_threshold = from.number_or("phi_threshold", 1, 100, out.phi_threshold);
  read_duration(from, "leader_heartbeat_ms", out.leader_heartbeat);
  read_duration(from, "election_timeout_min_ms", out.election_timeout_min);
  read_duration(from, "stall_timeout_ms", out.stall_timeout);
  read_duration(from, "request_timeout_ms", out.request_timeout);
  // A node must not give up on work for which a client still waits.
  out.is_stall_timeout_set = from.has("stall_timeout_ms");
  if (!out.is_stall_timeout_set)
    out.stall_timeout = std::max(out.stall_timeout, 2 * out.request_timeout);
  if (out.stall_timeout <= out.request_timeout)
    from.fail("stall_timeout_ms", "must be more than request_timeout_ms (" +
                                      std::to_string(out.request_timeout.count()) + "), is " +
                                      std::to_string(out.stall_timeout.count()));

  // One lost heartbeat must cause neither a suspicion nor an election.
  if (out.heartbeat_timeout < 2 * out.heartbeat)
    from.fail("heartbeat_timeout_ms", "must be at least twice heartbeat_ms (" +
                                          std::to_string(out.heartbeat.count()) + "), is " +
                                          std::to_string(out.heartbeat_timeout.count()));
  if (out.election_timeout_min < 2 * out.leader_heartbeat)
    from.fail("election_timeout_min_ms", "must be at least twice leader_heartbeat_ms (" +
                                             std::to_string(out.leader_heartbeat.count()) +
                                             "), is " +
                                             std::to_string(out.election_timeout_min.count()));
}

// -- Services and singletons

acknowledgement read_acknowledge(const toml_reader& from, acknowledgement fallback) {
  const auto chosen =
      from.choice_or("acknowledge", {"async", "quorum", "all"}, std::string{name_of(fallback)});
  return parse_acknowledgement(chosen).value_or(fallback);
}

void reject_stateless_service(const toml_reader& from) {
  if (from.string_or("replication", "") == "none")
    from.fail("replication",
              "a service always stores records; make stateless code a plain actor with "
              "on_each_node(), and remove this table");
}

const pattern_traits& read_pattern(const toml_reader& from) {
  reject_stateless_service(from);
  std::vector<std::string> names;
  for (const auto& each : all_patterns()) names.emplace_back(each.name);
  const auto chosen = from.choice_or("replication", names, "leader-follower");
  const auto& pattern = *std::ranges::find(all_patterns(), chosen, &pattern_traits::name);

  // Refuse the keys that the pattern does not support. An empty value stands for any value.
  for (const auto& each : pattern.rejected_keys)
    if (from.has(each.key) && (each.value.empty() || from.string(each.key) == each.value))
      from.fail(each.key, std::string{each.reason});
  return pattern;
}

/// Reads the key `reads`. Only a pattern with a read policy, which is leaderless, has a choice.
/// Stored settings of a leaderless service may still have "linearizable", which counts as "quorum".
read_policy read_read_policy(const toml_reader& from, const pattern_traits& pattern,
                             acknowledgement acknowledge, bool is_stored) {
  const bool is_async = acknowledge == acknowledgement::async;

  // Without a read policy, the key only has to fit the other settings.
  if (!pattern.has_read_policy) {
    const auto level = from.string_or("reads", "local");
    // read_pattern() has refused those of the three levels that the pattern lacks. Any other value
    // gets the same error.
    if (level != "linearizable" && level != "quorum" && level != "local")
      for (const auto& each : pattern.rejected_keys)
        if (each.key == "reads") from.fail("reads", std::string{each.reason});
    if (level != "local" && is_async && !is_stored)
      from.fail("reads",
                "with acknowledge = \"async\", a replaced leader may still serve reads; remove "
                "this key, or write acknowledge = \"quorum\"");
    return {};
  }
  const auto policy = parse_read_policy(from.string_or("reads", is_async ? "local" : "quorum"));
  if (!policy)
    from.fail("reads", "must be quorum, all, local, or a staleness bound such as 50ms or 2s");
  if (policy->mode != read_policy::kind::linearizable) return *policy;
  if (!is_stored)
    from.fail("reads",
              "\"linearizable\" needs replication = \"leader-follower\", because two replicas can "
              "overwrite the same version; write \"quorum\" to see all acknowledged writes");
  return {.mode = read_policy::kind::quorum};
}

/// Returns the fsync interval, or 0 for `durability = "fsync"`, which syncs before acknowledging.
/// Stored settings may still have an interval with several writers, which counts as "fsync".
milliseconds read_sync_interval(const toml_reader& from, replication_pattern pattern,
                                bool is_stored) {
  const bool interval = from.choice_or("durability", {"fsync", "interval"}, "fsync") == "interval";
  if (interval && !has_total_order(pattern)) {
    if (is_stored) return milliseconds{0};
    from.fail("durability",
              "\"interval\" needs replication = \"leader-follower\"; write durability = \"fsync\", "
              "without sync_interval_ms");
  }
  if (!interval && from.has("sync_interval_ms"))
    from.fail("sync_interval_ms",
              "requires durability = \"interval\"; set that or remove this key");
  if (!interval) return milliseconds{0};
  return milliseconds{from.integer_or("sync_interval_ms", 1, 60'000, 100)};
}

void read_lease(const toml_reader& from, service_config& service) {
  service.read_lease = from.boolean_or("read_lease", false);
  if (!service.read_lease && from.has("clock_drift_ppm"))
    from.fail("clock_drift_ppm", "requires read_lease = true; set that or remove this key");
  service.clock_drift_ppm = static_cast<std::uint32_t>(
      from.integer_or("clock_drift_ppm", 1, 500'000, service.clock_drift_ppm));
}

std::uint32_t read_partitions(const std::string& name, const toml_reader& from, bool passive,
                              const config_schema& schema) {
  const auto count = from.integer_or("partitions", 1, partitions_max, 1);
  if (count == 1) return 1;
  if (passive)
    from.fail("partitions",
              "virtual addresses follow a single leader, but each partition has its own leader; "
              "remove this key or use failover = \"active-active\"");

  // A service can have partitions only if each of its requests can be routed to one.
  if (const auto it = schema.unpartitionable.find(name); it != schema.unpartitionable.end())
    from.fail("partitions", "must be 1: " + name + " does not declare the keys of its request " +
                                it->second + "; the program must call declare_keys<" + it->second +
                                ">()");
  return static_cast<std::uint32_t>(count);
}

void read_idempotency(const toml_reader& from, const timing& timing, service_config& service) {
  // The first attempt and its retry may each take the request timeout.
  const auto age_min = std::chrono::ceil<std::chrono::seconds>(2 * timing.request_timeout);
  service.idempotency_age =
      std::chrono::seconds{from.integer_or("idempotency_seconds", age_min.count(), INT32_MAX,
                                           std::max(service.idempotency_age, age_min).count())};
}

service_config read_service(const std::string& name, const toml_reader& from, const timing& timing,
                            const config_schema& schema, bool is_stored) {
  auto failover = from.choice_or("failover", {"active-passive", "active-active"}, "active-active");
  const bool passive = failover == "active-passive";
  // Reject unknown keys first, so that a typing error is reported as such.
  std::vector<std::string> known{
      "failover",        "replication",      "acknowledge", "in_sync_lag_ms",
      "durability",      "sync_interval_ms", "state",       "read_lease",
      "clock_drift_ppm", "partitions",       "witnesses",   "reads",
      "conflicts",       "replicas",         "coordinator", "idempotency_seconds"};
  if (is_stored)
    known.emplace_back("idempotency_memory");  // A removed key.
  else if (from.has("idempotency_memory"))
    from.fail("idempotency_memory", "idempotency keys take a share of memory_max; remove this key");
  if (passive)
    for (const auto* key : address_keys) known.emplace_back(key);
  else if (from.has("addresses"))
    from.fail("addresses", "addresses follow the leader only with failover = \"active-passive\"");
  from.allow_only(known);

  // The pattern determines the defaults and the allowed values of the other keys.
  const auto& pattern = read_pattern(from);
  service_config service{.name = name,
                         .replication = pattern.pattern,
                         .acknowledge = read_acknowledge(from, pattern.acknowledge)};
  service.reads = read_read_policy(from, pattern, service.acknowledge, is_stored);
  if (from.choice_or("conflicts", {"newest", "siblings"}, "newest") == "siblings")
    service.conflicts = conflict_policy::siblings;
  service.client_coordinated =
      from.choice_or("coordinator", {"node", "client"}, "node") == "client";
  service.sync_interval = read_sync_interval(from, pattern.pattern, is_stored);
  read_lease(from, service);
  if (from.choice_or("state", {"memory", "rocksdb"}, "memory") == "rocksdb")
    service.state = state_kind::rocksdb;
  service.partitions = read_partitions(name, from, passive, schema);
  read_idempotency(from, timing, service);
  if (passive) service.failover = failover_pattern::active_passive;

  // A follower answers once per heartbeat, so a shorter lag would take it out of sync for nothing.
  service.in_sync_lag = std::max(service.in_sync_lag, 4 * timing.leader_heartbeat);
  read_duration(from, "in_sync_lag_ms", service.in_sync_lag);
  if (service.in_sync_lag < 2 * timing.leader_heartbeat)
    from.fail("in_sync_lag_ms", "must be at least twice leader_heartbeat_ms (" +
                                    std::to_string(timing.leader_heartbeat.count()) + "), is " +
                                    std::to_string(service.in_sync_lag.count()));
  return service;
}

void read_services(const toml_reader& file, const config_schema& schema, cluster_config& out) {
  for (const auto& [name, from] : file.tables_of("service")) {
    const auto& known = schema.services;
    if (std::find(known.begin(), known.end(), name) == known.end()) {
      reject_stateless_service(from);
      from.fail("", "this program has no such service; it has " + join_with_or(known));
    }
    out.services.push_back(read_service(name, from, out.timing, schema, out.is_received));
  }

  // The file and the program must have the same services.
  for (const auto& name : schema.services)
    if (out.find_service(name) == nullptr)
      file.fail("service." + name, "missing; add a table [service." + name + "]");
}

void read_singletons(const toml_reader& file, const config_schema& schema, cluster_config& out) {
  const auto& known = schema.singletons;
  // Unlike a service, a singleton needs no table.
  for (const auto& name : known) out.singletons.push_back(default_singleton(name, out.timing));
  for (const auto& [name, from] : file.tables_of("singleton")) {
    const auto it = std::find(known.begin(), known.end(), name);
    if (it == known.end())
      from.fail("", known.empty()
                        ? "this program has no singletons"
                        : "this program has no such singleton; it has " + join_with_or(known));
    out.singletons[static_cast<std::size_t>(it - known.begin())] =
        read_singleton(name, from, out.timing);
  }
}

// -- Nodes

bool uses_virtual_addresses(const cluster_config& config) {
  return std::ranges::any_of(config.services, [](const service_config& each) {
    return each.failover == failover_pattern::active_passive;
  });
}

/// Reads the name of a failure domain, or returns an empty string if `key` is not set.
std::string read_domain(const toml_reader& from, const char* key) {
  constexpr std::size_t domain_bytes_max = 253;
  auto name = from.string_or(key, "");
  const auto is_allowed = [](char c) {
    return std::isalnum(c, std::locale::classic()) || c == '-' || c == '_' || c == '.' || c == ':';
  };
  if (name.size() > domain_bytes_max || !std::ranges::all_of(name, is_allowed))
    from.fail(key,
              "\"" + name +
                  "\" is not a valid name: use up to 253 letters, digits, '-', '_', '.' and ':'");
  return name;
}

void read_nodes(const toml_reader& file, const config_schema& schema, const local_nodes& local,
                cluster_config& out) {
  auto keys = node_key_names({node_key_scope::cluster});
  // A node that takes its settings from the cluster may get virtual addresses later.
  if (out.is_received || uses_virtual_addresses(out))
    for (auto& name : node_key_names({node_key_scope::addresses})) keys.push_back(std::move(name));
  node_validator checks{out.insecure, schema.public_frontend_keys};
  for (const auto& from : file.elements_of("node")) {
    auto& node = out.nodes.emplace_back(read_node_table(from, schema.frontend_keys, keys, local));
    // A priority of 0 gets an error of its own, which says what to write instead.
    if (from.integer_or("priority", INT64_MIN, INT64_MAX, node.priority) == 0)
      from.fail("priority",
                "must be from 1 to 100, because every node with records can lead; write 1, and "
                "give the nodes that should lead a higher priority");
    node.priority = static_cast<unsigned>(from.integer_or("priority", 1, 100, node.priority));
    node.memory_max = from.size_or("memory_max", memory_max_bytes_min, 0);
    node.zone = read_domain(from, "zone");
    node.host = read_domain(from, "host");
    node.weight = static_cast<std::uint32_t>(from.integer_or("weight", 1, 1000, node.weight));
    node.threads = static_cast<unsigned>(from.integer_or("threads", 1, 1024, 0));
    node.http_threads = static_cast<unsigned>(from.integer_or("http_threads", 1, 64, 0));
    if (node.http_threads != 0 && !serves_http(node))
      from.fail("http_threads",
                "the node serves no HTTP; add the key admin or http, or remove this key");
    checks.add(from, node);
  }
}

// -- The keys that need both services and nodes

/// Reads the replication factor of each service.
void read_replicas(const toml_reader& file, cluster_config& out) {
  for (const auto& [name, from] : file.tables_of("service")) {
    if (!from.has("replicas")) continue;
    if (from.has("witnesses"))
      from.fail("replicas",
                "cannot be combined with witnesses, which vote in every partition; remove one of "
                "the two keys");
    std::ranges::find(out.services, name, &service_config::name)->replicas =
        static_cast<std::uint32_t>(from.integer_or("replicas", 1, 256, 0));
  }
}

/// Checks that the nodes of the file offer enough failure domains for each replication factor.
void check_failure_domains(const toml_reader& file, const cluster_config& config) {
  const auto count = count_failure_domains(config.nodes);
  for (const auto& [name, from] : file.tables_of("service")) {
    const auto replicas = static_cast<std::size_t>(from.integer_or("replicas", 1, INT32_MAX, 1));
    const auto fail = [&table = from, replicas](std::size_t found, const std::string& rest) {
      table.fail("replicas", "is " + std::to_string(replicas) + ", but the file has only " +
                                 std::to_string(found) + rest);
    };
    if (count.nodes < replicas)
      fail(count.nodes, std::string{count.nodes == 1 ? " node" : " nodes"} +
                            "; add [[node]] tables, or lower replicas");
    if (count.hosts < replicas)
      fail(count.hosts,
           std::string{count.hosts == 1 ? " host" : " hosts"} +
               ", and no two replicas share a host; add nodes on other hosts, or lower replicas");
    if (count.zones > 1 && count.zones < zones_required(replicas))
      fail(count.zones,
           " zones, so one zone would hold a majority; put a node in a third zone, or remove the "
           "keys zone");
  }
}

/// Marks the nodes that the key `witnesses` names. Requires that the nodes have been read.
void read_witnesses(const toml_reader& file, cluster_config& out) {
  // A node that has joined learns from the view who is a witness.
  if (out.is_received || out.nodes.empty()) return;
  std::set<std::string> names;
  for (const auto& [service, from] : file.tables_of("service")) {
    std::set<std::string> listed;
    for (const auto& each : from.strings_or("witnesses", {})) {
      const auto node = std::ranges::find(out.nodes, each, &node_config::name);
      if (node == out.nodes.end()) from.fail("witnesses", "there is no node \"" + each + "\"");
      if (!listed.insert(each).second) from.fail("witnesses", "\"" + each + "\" is listed twice");
      if (!node->host.empty())
        from.fail("witnesses", "a witness needs a machine of its own; remove the host of " + each);
      node->is_witness = true;
    }
    if (2 * listed.size() >= out.nodes.size())
      from.fail("witnesses",
                "fewer than half of the nodes may be witnesses, so that every majority "
                "includes a full replica: " +
                    std::to_string(listed.size()) + " of " + std::to_string(out.nodes.size()));
    names.merge(listed);
  }

  // `names` now has the witnesses of all services, and each service must list them all.
  for (const auto& [service, from] : file.tables_of("service"))
    if (from.strings_or("witnesses", {}).size() < names.size())
      from.fail("",
                "a witness stores no records of any service, so every replicated service must "
                "be leader-follower and list the same witnesses");
}

/// Rejects a virtual address that another service already uses. The leaders of the two services
/// would take the address from each other.
void check_addresses_unique(const toml_reader& from, const std::vector<ip_prefix>& addresses,
                            const std::vector<service_config>& others) {
  for (const auto& other : others) {
    if (!other.addresses) continue;
    for (const auto& address : addresses) {
      const auto is_same = [&](const auto& each) { return is_same_address(each, address); };
      if (std::ranges::any_of(other.addresses->addresses, is_same))
        from.fail("addresses",
                  address_text(address) + " is an address of " + other.name + " already");
    }
  }
}

/// Reads the virtual addresses of each active-passive service. Requires that the nodes have been
/// read, because each node needs an interface.
void read_service_addresses(const toml_reader& file, cluster_config& out) {
  for (const auto& [name, from] : file.tables_of("service")) {
    const auto it = std::ranges::find(out.services, name, &service_config::name);
    if (it->failover != failover_pattern::active_passive) continue;
    auto group = read_address_group(from, out.timing);
    check_not_node_address(from, group.addresses, out.nodes);
    check_addresses_unique(from, group.addresses, out.services);
    it->addresses = std::move(group);

    // A node without an interface of its own takes that of the service.
    const auto default_interface = from.string_or("interface", "");
    for (auto& node : out.nodes) {
      if (node.interface.empty()) node.interface = default_interface;
      if (node.interface.empty())
        from.fail("interface",
                  "missing; name the interface that holds the addresses, such as "
                  "\"eth0\", here or in each [[node]]; " +
                      node.name + " has none");
    }
  }
}

// -- The remaining tables

void read_log(const toml_reader& from, log_config& out) {
  from.allow_only({"retain_bytes", "retain_seconds", "snapshot_bytes", "snapshot_bytes_per_second",
                   "snapshot_transfers_max", "segment_bytes", "loss_journal_bytes"});
  const auto bytes = [&from](const char* key, std::int64_t low, std::uint64_t& value) {
    value = static_cast<std::uint64_t>(
        from.integer_or(key, low, byte_setting_max, static_cast<std::int64_t>(value)));
  };
  bytes("retain_bytes", 0, out.retain_bytes);
  bytes("segment_bytes", byte_setting_min, out.segment_bytes);
  bytes("snapshot_bytes", byte_setting_min, out.snapshot_bytes);
  bytes("loss_journal_bytes", byte_setting_min, out.loss_journal_bytes);
  bytes("snapshot_bytes_per_second", byte_setting_min, out.snapshot_rate);
  constexpr std::int64_t decade_seconds = 10 * 366 * 86'400;
  out.retain_for = std::chrono::seconds{
      from.integer_or("retain_seconds", 0, decade_seconds, out.retain_for.count())};
  out.snapshot_transfers_max = static_cast<std::uint64_t>(from.integer_or(
      "snapshot_transfers_max", 1, 64, static_cast<std::int64_t>(out.snapshot_transfers_max)));
}

void read_moves(const toml_reader& from, move_config& out) {
  constexpr std::int64_t month_seconds = 31 * 86'400;
  from.allow_only({"rebuild_after_seconds", "bytes_per_second"});
  out.rebuild_after = std::chrono::seconds{
      from.integer_or("rebuild_after_seconds", 1, month_seconds, out.rebuild_after.count() / 1000)};
  out.bytes_per_second = static_cast<std::uint64_t>(
      from.integer_or("bytes_per_second", byte_setting_min, byte_setting_max,
                      static_cast<std::int64_t>(out.bytes_per_second)));
}

tracing_config read_tracing(const toml_reader& from) {
  from.allow_only({"endpoint", "sample"});
  tracing_config tracing{from.string_or("endpoint", "")};
  const std::string_view url = tracing.endpoint;
  const auto host = http_scheme_length(url);
  const auto path = url.find('/', host);
  const bool has_all_parts = host != 0 && path != host && path != url.npos;
  const bool is_printable = std::ranges::all_of(url, [](char c) { return c > ' ' && c <= '~'; });
  if (from.has("endpoint") && !(has_all_parts && is_printable))
    from.fail("endpoint",
              "must be the full URL of a collector's OTLP/HTTP receiver, such as "
              "\"http://127.0.0.1:4318/v1/traces\"");
  if (url.find_first_of("@?") != url.npos)
    from.fail("endpoint",
              "must have neither credentials nor a query, because every reader sees the settings; "
              "let a collector next to the nodes log in to your backend");
  if (from.has("sample")) tracing.sample = from.number_or("sample", 0, 1, 1);
  return tracing;
}

/// A browser writes an origin in lower case, and without a path or the scheme's default port.
std::vector<std::string> read_http_origins(const toml_reader& from) {
  const auto origins = from.strings_or("http_origins", {});
  for (const auto& each : origins) {
    const auto host = http_scheme_length(each);
    const bool has_host = host != 0 && host < each.size();
    const bool has_default_port = each.ends_with(each.starts_with("https://") ? ":443" : ":80");
    const bool has_other_characters =
        each.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-_.:[]", host) != each.npos;
    if (!has_host || has_default_port || has_other_characters)
      from.fail("http_origins",
                "\"" + each +
                    "\" is not an origin; list each one as a browser sends it, such as "
                    "\"https://shop.example.com\" or \"http://localhost:5173\"");
  }
  return origins;
}

std::vector<std::string> read_http_hosts(const toml_reader& from) {
  std::vector<std::string> hosts;
  for (const auto& each : from.strings_or("http_hosts", {})) {
    // With any port appended, the parser of endpoints checks the name.
    const auto parsed = parse_endpoint(each + ":80");
    if (!parsed)
      from.fail("http_hosts", "\"" + each +
                                  "\" is not a host name; list each name in full and without a "
                                  "port, such as \"kv.example.com\"");
    hosts.push_back(without_final_dot((*parsed).host));
  }
  return hosts;
}

// -- The whole file

/// Reads a whole configuration. `other_nodes` is null unless it was received from a cluster.
cluster_config read_file(const toml_reader& root, const std::string& file,
                         const config_schema& schema, const local_nodes& local = {},
                         file_purpose purpose = file_purpose::founding,
                         const std::vector<node_config>* other_nodes = nullptr) {
  // Received settings come from other nodes, and must not expand this node's environment.
  const auto from = other_nodes == nullptr ? root.with_variables() : root;
  std::vector<std::string> known{"cluster", "timing",  "link",      "log", "moves",
                                 "tracing", "service", "singleton", "node"};
  known.insert(known.end(), schema.tables.begin(), schema.tables.end());
  from.allow_only(known);
  cluster_config config;
  config.file = file;
  config.file_settings = config.shared_settings = shared_settings_of(from);
  config.is_received = other_nodes != nullptr;

  // The table [cluster] comes first, because its profile gives the defaults of the others.
  std::vector<std::string> cluster_keys{"name",  "profile",   "insecure",   "auto_init",
                                        "users", "anonymous", "http_hosts", "http_origins"};
  if (const auto cluster = from.table("cluster"); cluster && cluster->has("existing")) {
    if (!config.is_received)
      cluster->fail("existing", "was removed; delete this key, and write auto_init = false");
    cluster_keys.emplace_back("existing");  // Stored settings may still have the key.
  }
  read_cluster_table(from, cluster_keys, {"fast", "local", "lan", "wan"}, config);
  if (auto overrides = from.table("timing")) read_timing(*overrides, config.timing);
  if (auto link = from.table("link")) {
    link->allow_only({"max_inflight"});
    config.link.max_inflight = static_cast<std::uint64_t>(
        link->integer_or("max_inflight", 1 << 20, byte_setting_max,
                         static_cast<std::int64_t>(config.link.max_inflight)));
  }
  if (auto log = from.table("log")) read_log(*log, config.log);
  if (auto moves = from.table("moves")) read_moves(*moves, config.moves);
  if (auto tracing = from.table("tracing")) config.tracing = read_tracing(*tracing);

  // The services decide which keys a node may have.
  read_services(from, schema, config);
  read_nodes(from, schema, local, config);
  const bool is_founding = purpose == file_purpose::founding;
  if (config.nodes.empty() && purpose != file_purpose::settings)
    from.fail("node", "missing; add a table [[node]] for each node");

  // The remaining keys and checks need both the services and the nodes.
  check_anonymous_access(from, config, schema.public_frontend_keys);
  if (is_founding) check_failure_domains(from, config);
  read_replicas(from, config);
  read_witnesses(from, config);
  read_service_addresses(from, config);
  // The other nodes of the view are added late, because the checks above apply only to a file.
  if (other_nodes != nullptr)
    config.nodes.insert(config.nodes.end(), other_nodes->begin(), other_nodes->end());
  read_singletons(from, schema, config);
  if (schema.read_tables) schema.read_tables(from, config);
  return config;
}

}  // namespace

void check_services_as_in_file(const toml_reader& file, const timing& timing) {
  for (const auto& [name, from] : file.tables_of("service"))
    (void)read_service(name, from, timing, {}, /*is_stored=*/false);
}

std::string default_profile_of(const toml_reader& file) {
  const auto is_local = [](const toml_reader& node) {
    return read_endpoint(node.location("address"), node.string("address")).is_loopback();
  };
  try {
    return std::ranges::all_of(file.elements_of("node"), is_local) ? "local" : "lan";
  } catch (const config_error&) {
    return "local";
  }
}

void read_cluster_table(const toml_reader& file, const std::vector<std::string>& keys,
                        const std::vector<std::string>& profiles, cluster_config& out) {
  auto from = file.table("cluster");
  if (!from) file.fail("cluster", "missing; a configuration begins with [cluster]");
  from->allow_only(keys);
  out.name = from->string("name");
  check_name(from->location("name"), out.name);
  // The cluster's settings name any other default than "local"; see shared_settings_of().
  if (!out.is_received) out.profile = default_profile_of(file);
  out.profile = from->choice_or("profile", profiles, out.profile);
  out.timing = *timing::profile(out.profile);
  out.insecure = from->boolean_or("insecure", false);
  // Only a cluster on loopback creates itself by default.
  out.auto_init =
      !out.is_received && from->boolean_or("auto_init", default_profile_of(file) == "local");
  out.users = resolve_path(from->string_or("users", ""));
  if (from->has("users") && out.users.empty()) from->fail("users", "must be a file, is empty");
  if (from->has("anonymous"))
    out.anonymous = from->choice_or("anonymous", {"none", "read", "write", "operate"}, "none");
  out.http_hosts = read_http_hosts(*from);
  out.http_origins = read_http_origins(*from);
}

void check_anonymous_access(const toml_reader& file, const cluster_config& config,
                            const std::vector<std::string>& public_keys) {
  const auto from = *file.table("cluster");
  if (config.anonymous == "none" && config.users.empty())
    from.fail("anonymous", "\"none\" would lock out every client; set users as well");
  if (!config.users.empty() || !config.anonymous.empty() || config.insecure) return;

  // Without any of these keys, everybody may do anything, which is safe only on loopback.
  for (const auto& node : config.nodes) {
    auto ports = node.frontends;
    if (node.admin.port != 0) ports["admin"] = node.admin;
    for (const auto& [key, address] : ports)
      if (!address.is_loopback() && std::ranges::count(public_keys, key) == 0)
        from.fail("users",
                  "missing, but anybody who reaches " + to_string(address) +
                      " could read and change all data; set users (see docs/operate/security.md), "
                      "or anonymous = \"read\", \"write\" or \"operate\"");
  }
}

node_config read_node_table(const toml_reader& from, const std::vector<std::string>& endpoint_keys,
                            const std::vector<std::string>& other_keys, const local_nodes& local) {
  auto known = node_key_names({node_key_scope::common});
  known.insert(known.end(), other_keys.begin(), other_keys.end());
  known.insert(known.end(), endpoint_keys.begin(), endpoint_keys.end());
  from.allow_only(known);
  node_config node;
  node.name = from.string("name");
  check_name(from.location("name"), node.name);
  if (node.name == detail::any_node)
    from.fail("name", "\"any\" stands for any node in a call to an actor; choose another name");
  node.address = read_endpoint(from.location("address"), from.string("address"));
  if (from.has("admin")) node.admin = read_endpoint(from.location("admin"), from.string("admin"));

  // Only the node itself uses these keys, so another node may lack their variables.
  const auto private_string = [&](const char* key) {
    return (local.contains(node.name) ? from : from.tolerating_unset_variables(key))
        .string_or(key, "");
  };
  const auto listen = private_string("listen");
  const bool has_unset_variable = !local.contains(node.name) && listen.find("${") != listen.npos;
  if (from.has("listen") && !has_unset_variable)
    node.listen = read_endpoint(from.location("listen"), listen);
  if (!from.has("data")) from.fail("data", "missing");
  node.data = resolve_path(private_string("data"));
  if (node.data.empty()) from.fail("data", "must be a directory, is empty");
  node.interface = private_string("interface");
  node.audit_file = resolve_path(private_string("audit_file"));
  node.tls = resolve_path(private_string("tls"));
  if (from.has("tls") && node.tls.empty()) from.fail("tls", "must be a directory, is empty");
  node.certificate_name = from.string_or("certificate_name", "");
  for (const auto& key : endpoint_keys)
    if (from.has(key)) node.frontends[key] = read_endpoint(from.location(key), from.string(key));
  // The HTTP server tells its two ports apart by their numbers.
  if (node.frontends.contains(http_key) && node.frontends[http_key].port == node.admin.port)
    from.fail(http_key, "has the same port as admin; choose another port");
  return node;
}

const node_config* cluster_config::find_node(std::string_view node) const {
  const auto it = std::ranges::find(nodes, node, &node_config::name);
  return it == nodes.end() ? nullptr : &*it;
}

const service_config* cluster_config::find_service(std::string_view service) const {
  const auto it = std::ranges::find(services, service, &service_config::name);
  return it == services.end() ? nullptr : &*it;
}

const singleton_config* cluster_config::find_singleton(std::string_view singleton) const {
  const auto it = std::ranges::find(singletons, singleton, &singleton_config::name);
  return it == singletons.end() ? nullptr : &*it;
}

cluster_config read_received_file(const toml_reader& root, const std::string& file,
                                  const config_schema& schema,
                                  const std::vector<node_config>& other_nodes) {
  return read_file(root, file, schema, {}, file_purpose::running, &other_nodes);
}

result<cluster_config> parse_config(std::string_view text, const std::string& file,
                                    const config_schema& schema) {
  return read_toml(text, file,
                   [&](const toml_reader& from) { return read_file(from, file, schema); });
}

result<cluster_config> load_config(const std::string& file, const config_schema& schema) {
  return load_config(file, schema, local_nodes{});
}

result<cluster_config> load_config(const std::string& file, const config_schema& schema,
                                   const local_nodes& local, file_purpose purpose) {
  return load_toml(
      file, [&](const toml_reader& from) { return read_file(from, file, schema, local, purpose); });
}

}  // namespace understudy
