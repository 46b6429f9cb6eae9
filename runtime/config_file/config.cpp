// read_framework_tables() reads a configuration in this order, and the functions above it each read
// one table:
//
// 1. [cluster], whose profile gives the defaults of the timing.
// 2. [timing], [link], [log], [moves] and [tracing].
// 3. [service.NAME] and [[node]].
// 4. The keys that need both services and nodes, such as `witnesses` and `addresses`.
// 5. [singleton.NAME].
//
// setting_table.cpp declares each key. This file adds the rules that relate two keys.
//
// The first invalid key throws config_error, which the public functions return as an error.

#include <understudy/config.hpp>

#include "runtime/config_file/common_tables.hpp"
#include "runtime/config_file/config_origin.hpp"
#include "runtime/config_file/failure_domains.hpp"
#include "runtime/config_file/group_tables.hpp"
#include "runtime/config_file/node_validator.hpp"
#include "runtime/config_file/setting_table.hpp"
#include "runtime/config_file/setting_values.hpp"
#include "runtime/core/config/file_paths.hpp"
#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/core/config/toml_file.hpp"

#include <algorithm>
#include <set>

namespace understudy {

namespace {

using std::chrono::milliseconds;

/// Reads a table that has no other keys than those of `rows`.
template <class Config>
void read_whole_table(const toml_reader& from, const setting_rows<Config>& rows, Config& out) {
  from.allow_only(key_names(rows));
  read_keys(from, rows, out);
}

// -- Timing

void read_timing(const toml_reader& from, timing& out) {
  read_whole_table(from, timing_keys(), out);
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

const pattern_traits& read_pattern(const toml_reader& from) {
  const auto& names = find_setting("service.NAME.replication")->choices;
  const auto chosen = from.choice_or("replication", names, "leader-follower");
  const auto& pattern = *std::ranges::find(all_patterns(), chosen, &pattern_traits::name);

  for (const auto& key : service_keys())
    for (const auto& each : key.refusals) {
      if (each.pattern != pattern.pattern || !from.has(key.name)) continue;
      if (each.value.empty() || from.string(key.name) == each.value)
        from.fail(key.name, each.reason);
    }
  return pattern;
}

/// Reads the key `reads`. Only a pattern with a read policy, which is leaderless, has a choice.
read_policy read_read_policy(const toml_reader& from, const pattern_traits& pattern,
                             acknowledgement acknowledge) {
  const bool is_async = acknowledge == acknowledgement::async;

  // Without a read policy, the key only has to fit the other settings.
  if (!pattern.has_read_policy) {
    const auto level = from.string_or("reads", "local");
    // read_pattern() has refused those of the three levels that the pattern lacks. Any other value
    // gets the same error.
    if (level != "linearizable" && level != "quorum" && level != "local")
      for (const auto& each : find_setting("service.NAME.reads")->refusals)
        if (each.pattern == pattern.pattern) from.fail("reads", each.reason);
    if (level != "local" && is_async)
      from.fail("reads",
                "with acknowledge = \"async\", a replaced leader may still serve reads; remove "
                "this key, or write acknowledge = \"quorum\"");
    return {};
  }
  const auto policy = parse_read_policy(from.string_or("reads", is_async ? "local" : "quorum"));
  if (!policy)
    from.fail("reads", "must be quorum, all, local, or a staleness bound such as 50ms or 2s");
  if (policy->mode == read_policy::kind::linearizable)
    from.fail("reads",
              "\"linearizable\" needs replication = \"leader-follower\", because two replicas can "
              "overwrite the same version; write \"quorum\" to see all acknowledged writes");
  return *policy;
}

/// Refuses the keys that would have no effect.
void check_dependent_keys(const toml_reader& from, replication_pattern pattern) {
  const bool has_interval = from.string_or("durability", "") == "interval";
  if (has_interval && !has_total_order(pattern))
    from.fail("durability",
              "\"interval\" needs replication = \"leader-follower\"; write durability = \"fsync\", "
              "without sync_interval_ms");
  if (!has_interval && from.has("sync_interval_ms"))
    from.fail("sync_interval_ms",
              "requires durability = \"interval\"; set that or remove this key");
  if (!from.boolean_or("read_lease", false) && from.has("clock_drift_ppm"))
    from.fail("clock_drift_ppm", "requires read_lease = true; set that or remove this key");
}

void check_partitions(const toml_reader& from, const service_config& service,
                      const config_schema& schema) {
  if (service.partitions == 1) return;
  if (service.failover == failover_pattern::active_passive)
    from.fail("partitions",
              "virtual addresses follow a single leader, but each partition has its own leader; "
              "remove this key or use failover = \"active-active\"");

  // A service can have partitions only if each of its requests can be routed to one.
  const auto& name = service.name;
  if (const auto it = schema.unpartitionable.find(name); it != schema.unpartitionable.end())
    from.fail("partitions", "must be 1: " + name + " does not declare the keys of its request " +
                                it->second + "; the program must call declare_keys<" + it->second +
                                ">()");
}

/// Rejects an unknown key of a service. Runs first, so that a typing error is reported as such.
void check_service_keys(const toml_reader& from) {
  const auto& failovers = find_setting("service.NAME.failover")->choices;
  const bool is_passive =
      from.choice_or("failover", failovers, failovers.back()) == "active-passive";
  auto known = key_names(service_keys());
  if (is_passive) {
    for (const auto& each : address_keys()) known.push_back(each.name);
    for (const auto& each : group_keys()) known.push_back(each.name);
  } else if (from.has("addresses")) {
    from.fail("addresses", "addresses follow the leader only with failover = \"active-passive\"");
  }
  from.allow_only(known);
}

service_config read_service(const std::string& name, const toml_reader& from, const timing& timing,
                            const config_schema& schema) {
  check_service_keys(from);

  // The pattern and the timing determine some defaults.
  const auto& pattern = read_pattern(from);
  service_config service{.name = name, .acknowledge = pattern.acknowledge};
  // A follower answers once per heartbeat, so a shorter lag would take it out of sync for nothing.
  service.in_sync_lag = std::max(service.in_sync_lag, 4 * timing.leader_heartbeat);
  // The first attempt and its retry may each take the request timeout.
  const auto age_min = std::chrono::ceil<std::chrono::seconds>(2 * timing.request_timeout);
  service.idempotency_age = std::max(service.idempotency_age, age_min);
  (void)from.integer_or("idempotency_seconds", age_min.count(), INT32_MAX, age_min.count());

  check_dependent_keys(from, pattern.pattern);
  read_keys(from, service_keys(), service);
  if (!pattern.has_total_order) service.sync_interval = milliseconds{0};
  service.reads = read_read_policy(from, pattern, service.acknowledge);
  check_partitions(from, service, schema);
  if (from.has("replicas") && from.has("witnesses"))
    from.fail("replicas",
              "cannot be combined with witnesses, which vote in every partition; remove one of "
              "the two keys");
  if (service.in_sync_lag < 2 * timing.leader_heartbeat)
    from.fail("in_sync_lag_ms", "must be at least twice leader_heartbeat_ms (" +
                                    std::to_string(timing.leader_heartbeat.count()) + "), is " +
                                    std::to_string(service.in_sync_lag.count()));
  return service;
}

void read_services(const toml_reader& file, const config_schema& schema, cluster_config& out) {
  for (const auto& [name, from] : file.tables_of("service")) {
    const auto& known = schema.services;
    if (std::find(known.begin(), known.end(), name) == known.end())
      from.fail("", "this program has no such service; it has " + join_with_or(known));
    out.services.push_back(read_service(name, from, out.timing, schema));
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

/// Reads the keys of `[[node]]` that have one of `scopes`. Requires the node's name in `out`.
void read_node_keys(const toml_reader& from, std::initializer_list<node_key_scope> scopes,
                    const local_nodes& local, node_config& out) {
  for (const auto& key : node_keys()) {
    if (std::ranges::count(scopes, key.scope) == 0 || !from.has(key.name)) continue;
    if (!key.is_private || local.contains(out.name)) {
      key.read(from, key.name, out);
      continue;
    }
    // An unset variable stays in the value, which is then still a path, but no endpoint.
    const auto tolerant = from.tolerating_unset_variables(key.name);
    const bool has_unset_variable = tolerant.string(key.name).find("${") != std::string::npos;
    if (key.type != setting_type::endpoint || !has_unset_variable)
      key.read(tolerant, key.name, out);
  }
}

void read_nodes(const toml_reader& file, const config_schema& schema, const local_nodes& local,
                file_purpose purpose, cluster_config& out) {
  auto keys = node_key_names({node_key_scope::cluster});
  // A node that takes its settings from the cluster may get virtual addresses later.
  if (purpose == file_purpose::member || uses_virtual_addresses(out))
    for (auto& name : node_key_names({node_key_scope::addresses})) keys.push_back(std::move(name));
  node_validator checks{out.insecure, schema.public_frontend_keys};
  for (const auto& from : file.elements_of("node")) {
    auto& node = out.nodes.emplace_back(read_node_table(from, schema.frontend_keys, keys, local));
    // A priority of 0 gets an error of its own, which says what to write instead.
    if (from.integer_or("priority", INT64_MIN, INT64_MAX, node.priority) == 0)
      from.fail("priority",
                "must be from 1 to 100, because every node with records can lead; write 1, and "
                "give the nodes that should lead a higher priority");
    read_node_keys(from, {node_key_scope::cluster}, local, node);
    if (node.http_threads != 0 && !serves_http(node))
      from.fail("http_threads",
                "the node serves no HTTP; add the key admin or http, or remove this key");
    checks.add(from, node);
  }
}

// -- The keys that need both services and nodes

/// Checks that the nodes of the file offer enough failure domains for each replication factor.
void check_failure_domains(const toml_reader& file, const cluster_config& config) {
  const auto count = count_failure_domains(config.nodes);
  for (const auto& [name, from] : file.tables_of("service")) {
    const auto replicas = std::max<std::size_t>(config.find_service(name)->replicas, 1);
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
  if (out.nodes.empty()) return;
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

// -- The whole file

cluster_config read_file(const toml_reader& root, const config_schema& schema,
                         const local_nodes& local = {},
                         file_purpose purpose = file_purpose::founding) {
  const auto from = root.with_variables();
  auto config = read_framework_tables(from, schema, purpose, local);
  const auto settings = shared_settings_of(from);
  edit_origin(config) = {.settings = settings, .file_settings = settings};
  if (schema.read_tables) schema.read_tables(from.for_program({schema.tables}), config);
  return config;
}

}  // namespace

cluster_config read_framework_tables(const toml_reader& from, const config_schema& schema,
                                     file_purpose purpose, const local_nodes& local) {
  auto known = framework_tables();
  known.insert(known.end(), schema.tables.begin(), schema.tables.end());
  from.allow_only(known);
  cluster_config config;
  config.file = *from.location("").file;

  // The table [cluster] comes first, because its profile gives the defaults of the others.
  read_cluster_table(from, key_names(cluster_keys()), find_setting("cluster.profile")->choices,
                     config);
  if (const auto table = from.table("timing")) read_timing(*table, config.timing);
  if (const auto table = from.table("link")) read_whole_table(*table, link_keys(), config.link);
  if (const auto table = from.table("log")) read_whole_table(*table, log_keys(), config.log);
  if (const auto table = from.table("moves")) read_whole_table(*table, move_keys(), config.moves);
  if (const auto table = from.table("tracing"))
    read_whole_table(*table, tracing_keys(), config.tracing);

  // The services decide which keys a node may have.
  read_services(from, schema, config);
  read_nodes(from, schema, local, purpose, config);
  if (config.nodes.empty() && purpose != file_purpose::settings)
    from.fail("node", "missing; add a table [[node]] for each node");

  // The remaining keys and checks need both the services and the nodes.
  check_anonymous_access(from, config, schema.public_frontend_keys);
  if (purpose == file_purpose::founding) check_failure_domains(from, config);
  // A member learns from the view who is a witness.
  if (purpose != file_purpose::member) read_witnesses(from, config);
  read_service_addresses(from, config);
  read_singletons(from, schema, config);
  return config;
}

std::string default_profile_of(const toml_reader& file) {
  const auto is_local = [](const toml_reader& node) {
    return read_endpoint_at(node, "address").is_loopback();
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
  if (!from->has("name")) from->fail("name", "missing");
  // The cluster's settings name any other default than "local"; see shared_settings_of().
  const auto default_profile = default_profile_of(file);
  out.profile = from->choice_or("profile", profiles, default_profile);
  // Only a cluster on loopback creates itself by default.
  out.auto_init = default_profile == "local";
  read_keys(*from, cluster_keys(), out);
  out.timing = *timing::profile(out.profile);
}

void check_anonymous_access(const toml_reader& file, const cluster_config& config,
                            const std::vector<std::string>& public_keys) {
  const auto from = *file.table("cluster");
  if (config.anonymous == "none" && config.users.empty())
    from.fail("anonymous", "\"none\" would lock out the operators; set users as well");
  if (!config.users.empty() || !config.anonymous.empty() || config.insecure) return;

  // Without any of these keys, everybody may do anything, which is safe only on loopback.
  for (const auto& node : config.nodes) {
    for (const auto& [key, address] : client_ports(node))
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
  node.name = read_node_name(from, "name");
  if (!from.has("address")) from.fail("address", "missing");
  read_node_keys(from, {node_key_scope::common, node_key_scope::addresses}, local, node);
  if (!from.has("data")) from.fail("data", "missing");
  for (const auto& key : endpoint_keys)
    if (from.has(key)) node.frontends[key] = read_endpoint_at(from, key);
  // The HTTP server tells its two ports apart by their numbers.
  if (node.frontends.contains(http_key) && node.frontends[http_key].port == node.admin.port)
    from.fail(http_key, "has the same port as admin; choose another port");
  return node;
}

bool cluster_config::is_received() const {
  return origin_of(*this).is_received;
}

const std::string& cluster_config::file_settings() const {
  return origin_of(*this).file_settings.text();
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

result<cluster_config> parse_config(std::string_view text, const std::string& file,
                                    const config_schema& schema) {
  return toml_document{text, file}.read(
      [&](const toml_reader& from) { return read_file(from, schema); });
}

result<cluster_config> load_config(const std::string& file, const config_schema& schema) {
  return load_config(toml_document{file}, schema, local_nodes{});
}

result<cluster_config> load_config(const toml_document& file, const config_schema& schema,
                                   const local_nodes& local, file_purpose purpose) {
  return file.read([&](const toml_reader& from) {
    auto config = read_file(from, schema, local, purpose);
    // Data beside the file goes missing only together with the file. An empty directory elsewhere
    // may be a volume that is not mounted, and must not become a new cluster by default.
    const auto has_data_elsewhere = [&](const node_config& node) {
      return local.contains(node.name) && !is_beside_file(config.file, node.data);
    };
    if (!from.table("cluster")->has("auto_init") &&
        std::ranges::any_of(config.nodes, has_data_elsewhere))
      config.auto_init = false;
    return config;
  });
}

}  // namespace understudy
