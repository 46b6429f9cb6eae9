// The rows are never destroyed, because a node may outlive main().

#include "runtime/config_file/setting_table.hpp"

#include "runtime/config_file/setting_values.hpp"

#include <algorithm>

namespace understudy {

namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr std::int64_t byte_setting_max = std::int64_t{1} << 40;
/// The bounds of most sizes and rates in bytes.
constexpr setting_bounds byte_bounds{std::int64_t{1} << 16, byte_setting_max};
constexpr setting_bounds up_to_an_hour{1, hour_ms};
constexpr std::int64_t day_seconds = 86'400;

template <class Config>
const setting_rows<Config>& keep_rows(std::initializer_list<setting<Config>> rows) {
  return *new setting_rows<Config>{rows};
}

/// Returns the choices of a key whose member stores the word itself.
std::vector<std::pair<std::string, std::string>> plain_words(std::vector<std::string> words) {
  std::vector<std::pair<std::string, std::string>> values;
  for (const auto& each : words) values.emplace_back(each, each);
  return values;
}

}  // namespace

const setting_rows<cluster_config>& cluster_keys() {
  using namespace setting_row;
  using enum takes_effect;
  using config = cluster_config;
  constexpr auto text = setting_type::text;
  constexpr auto list = setting_type::list;
  static const auto& rows = keep_rows<config>({
      parsed({"name", text}, &config::name, read_valid_name).changes(never),
      choice("profile", &config::profile, plain_words({"fast", "local", "lan", "wan"})),
      boolean("insecure", &config::insecure).changes(at_once),
      boolean("auto_init", &config::auto_init).changes(at_founding),
      parsed({"users", text}, &config::users, read_file_path).changes(at_once),
      choice("anonymous", &config::anonymous,
             plain_words({"none", "monitor", "read", "write", "operate"}))
          .changes(at_once),
      parsed({"http_hosts", list}, &config::http_hosts, read_http_hosts).changes(at_once),
      parsed({"http_origins", list}, &config::http_origins, read_http_origins).changes(at_once),
  });
  return rows;
}

const setting_rows<timing>& timing_keys() {
  using namespace setting_row;
  // Timers run at a quarter of a timeout, which must not round to 0 ms.
  constexpr setting_bounds timeout{4, hour_ms};
  // A cluster needs a leader to change its settings, so the wait for one must stay bearable.
  constexpr setting_bounds up_to_a_minute{1, 60'000};
  static const auto& rows = keep_rows<timing>({
      length<milliseconds>("heartbeat_ms", &timing::heartbeat, up_to_an_hour),
      length<milliseconds>("heartbeat_timeout_ms", &timing::heartbeat_timeout, timeout),
      number("phi_threshold", &timing::phi_threshold, {1, 100}, "8"),
      length<milliseconds>("leader_heartbeat_ms", &timing::leader_heartbeat, up_to_an_hour),
      length<milliseconds>("election_timeout_min_ms", &timing::election_timeout_min,
                           up_to_a_minute),
      length<milliseconds>("stall_timeout_ms", &timing::stall_timeout, up_to_an_hour),
      length<milliseconds>("request_timeout_ms", &timing::request_timeout, timeout),
  });
  return rows;
}

const setting_rows<link_config>& link_keys() {
  static const auto& rows = keep_rows<link_config>({
      setting_row::integer("max_inflight", &link_config::max_inflight, {1 << 20, byte_setting_max}),
  });
  return rows;
}

const setting_rows<log_config>& log_keys() {
  using namespace setting_row;
  using config = log_config;
  static const auto& rows = keep_rows<config>({
      integer("retain_bytes", &config::retain_bytes, {0, byte_setting_max}),
      length<seconds>("retain_seconds", &config::retain_for, {0, 10 * 366 * day_seconds}),
      integer("snapshot_bytes", &config::snapshot_bytes, byte_bounds),
      integer("snapshot_bytes_per_second", &config::snapshot_rate, byte_bounds)
          .changes(takes_effect::at_once),
      integer("snapshot_transfers_max", &config::snapshot_transfers_max, {1, 64}),
      integer("segment_bytes", &config::segment_bytes, byte_bounds),
      integer("loss_journal_bytes", &config::loss_journal_bytes, byte_bounds),
  });
  return rows;
}

const setting_rows<move_config>& move_keys() {
  using namespace setting_row;
  using config = move_config;
  static const auto& rows = keep_rows<config>({
      length<seconds>("rebuild_after_seconds", &config::rebuild_after, {1, 31 * day_seconds})
          .changes(takes_effect::at_once),
      integer("bytes_per_second", &config::bytes_per_second, byte_bounds)
          .changes(takes_effect::at_once),
  });
  return rows;
}

const setting_rows<tracing_config>& tracing_keys() {
  using namespace setting_row;
  static const auto& rows = keep_rows<tracing_config>({
      parsed({"endpoint", setting_type::text}, &tracing_config::endpoint, read_collector_url),
      number("sample", &tracing_config::sample, {0, 1}, "1"),
  });
  return rows;
}

// -- Services

namespace {

constexpr auto with_leader_follower = replication_pattern::leader_follower;
constexpr auto with_leader_leader = replication_pattern::leader_leader;
constexpr auto with_leaderless = replication_pattern::leaderless;

std::vector<std::pair<std::string, replication_pattern>> pattern_words() {
  std::vector<std::pair<std::string, replication_pattern>> values;
  for (const auto& each : all_patterns()) values.emplace_back(each.name, each.pattern);
  return values;
}

std::vector<pattern_refusal> needs_leader_follower() {
  const std::string reason = "needs replication = \"leader-follower\"; remove this key";
  return {{with_leader_leader, reason}, {with_leaderless, reason}};
}

std::vector<pattern_refusal> needs_leaderless() {
  const std::string reason = "needs replication = \"leaderless\"; remove this key";
  return {{with_leader_follower, reason}, {with_leader_leader, reason}};
}

std::vector<pattern_refusal> refused_read_levels() {
  const std::string only_local =
      "replication = \"leader-leader\" supports only \"local\" reads, because another leader may "
      "have a newer write that is not replicated yet; use \"leader-follower\", or remove this key";
  return {{with_leader_follower,
           "with replication = \"leader-follower\" each request selects its own read policy; "
           "remove this key",
           "local"},
          {with_leader_leader, only_local, "linearizable"},
          {with_leader_leader, only_local, "quorum"}};
}

/// The row of `durability`, whose value "interval" gives `sync_interval_ms` its default.
setting<service_config> durability_setting() {
  return setting_row::choice("durability", &service_config::sync_interval,
                             {{"fsync", milliseconds{0}}, {"interval", milliseconds{100}}});
}

}  // namespace

const setting_rows<service_config>& service_keys() {
  using namespace setting_row;
  using config = service_config;
  static const auto& rows = keep_rows<config>({
      choice("failover", &config::failover,
             {{"active-passive", failover_pattern::active_passive},
              {"active-active", failover_pattern::active_active}}),
      choice("replication", &config::replication, pattern_words()).changes(takes_effect::never),
      choice("acknowledge", &config::acknowledge,
             {{"async", acknowledgement::async},
              {"quorum", acknowledgement::quorum},
              {"all", acknowledgement::all}}),
      length<milliseconds>("in_sync_lag_ms", &config::in_sync_lag, up_to_an_hour)
          .refused(
              {{with_leader_leader, "\"all\" waits for every reachable leader; remove this key"},
               {with_leaderless, "\"all\" waits for every replica; remove this key"}}),
      durability_setting(),
      length<milliseconds>("sync_interval_ms", &config::sync_interval, {1, 60'000}),
      choice("state", &config::state,
             {{"memory", state_kind::memory}, {"rocksdb", state_kind::rocksdb}})
          .refused({{with_leader_leader,
                     "\"rocksdb\" is not available with replication = \"leader-leader\"; use "
                     "\"memory\"",
                     "rocksdb"},
                    {with_leaderless,
                     "\"rocksdb\" is not available with replication = \"leaderless\"; use "
                     "\"memory\"",
                     "rocksdb"}}),
      boolean("read_lease", &config::read_lease).refused(needs_leader_follower()),
      integer("clock_drift_ppm", &config::clock_drift_ppm, {1, 500'000})
          .refused(needs_leader_follower()),
      integer("partitions", &config::partitions, {1, partitions_max}).changes(takes_effect::never),
      setting<config>{{"witnesses", setting_type::list}}
          .changes(takes_effect::at_founding)
          .refused({{with_leader_leader,
                     "replication = \"leader-leader\" has no elections; remove this key"},
                    {with_leaderless,
                     "replication = \"leaderless\" has no elections; remove this key"}}),
      setting<config>{{"reads", setting_type::text, "\"quorum\""}}.refused(refused_read_levels()),
      choice("conflicts", &config::conflicts,
             {{"newest", conflict_policy::newest}, {"siblings", conflict_policy::siblings}})
          .refused({{with_leader_follower,
                     "conflicts arise only with replication = \"leader-leader\" or \"leaderless\"; "
                     "remove this key"}}),
      integer("replicas", &config::replicas, {1, 256})
          .changes(takes_effect::at_once)
          .refused({{with_leader_leader,
                     "does not apply to replication = \"leader-leader\", where every node stores "
                     "all partitions; remove this key"}}),
      choice("coordinator", &config::client_coordinated, {{"node", false}, {"client", true}})
          .refused(needs_leaderless()),
      length<seconds>("idempotency_seconds", &config::idempotency_age, {1, INT32_MAX}),
      boolean("drop_unknown_fields", &config::drop_unknown_fields).changes(takes_effect::at_once),
  });
  return rows;
}

// -- Virtual addresses and singletons

const setting_rows<group_config>& group_keys() {
  using namespace setting_row;
  using config = group_config;
  static const auto& rows = keep_rows<config>({
      choice("safety", &config::uses_lease, {{"heartbeat", false}, {"lease", true}}),
      length<milliseconds>("heartbeat_ms", &config::heartbeat, {5, hour_ms}),
      integer("missed_heartbeats", &config::missed_heartbeats, {2, 100}),
      length<milliseconds>("lease_ms", &config::lease_duration, {15, hour_ms}),
      integer("drift_ppm", &config::drift_ppm, {0, 500'000}),
  });
  return rows;
}

const setting_rows<address_config>& address_keys() {
  using namespace setting_row;
  using config = address_config;
  static const auto& rows = keep_rows<config>({
      setting<config>{{"addresses", setting_type::list}},
      setting<config>{{"interface", setting_type::text}},
      length<seconds>("announce_every_s", &config::announce_interval, {1, day_seconds}),
      integer("kernel_lifetime_s", &config::kernel_lifetime_s, {0, 3600}),
      length<milliseconds>("startup_listen_ms", &config::startup_listen, {0, hour_ms}),
  });
  return rows;
}

const setting_rows<singleton_config>& singleton_keys() {
  using namespace setting_row;
  using config = singleton_config;
  static const auto& rows = keep_rows<config>({
      length<milliseconds>("drain_ms", &config::drain_timeout, up_to_an_hour),
      integer("requests_max", &config::requests_max, {1, 1'000'000}),
  });
  return rows;
}

// -- Nodes

const std::vector<node_key>& node_keys() {
  using namespace setting_row;
  using enum node_key_scope;
  using config = node_config;
  constexpr auto text = setting_type::text;
  constexpr auto endpoint = setting_type::endpoint;
  constexpr bool is_private = true;
  static const auto& rows = *new std::vector<node_key>{
      {parsed({"name", text}, &config::name, read_node_name), common},
      {parsed({"address", endpoint}, &config::address, read_endpoint_at), common, 1,
       "The address at which the other nodes reach this node, HOST:PORT"},
      {parsed({"listen", endpoint}, &config::listen, read_endpoint_at), common, 4,
       "The local address for the other nodes, if it differs from --address", is_private},
      {parsed({"admin", endpoint}, &config::admin, read_endpoint_at), common, 3,
       "The address of the HTTP API, HOST:PORT"},
      {parsed({"data", text}, &config::data, read_directory_path), common, 2, "The data directory",
       is_private},
      {parsed({"tls", text}, &config::tls, read_directory_path), common, 14,
       "The directory of the node's certificate (default with a token: DATA/tls)", is_private},
      {parsed({"certificate_name", text}, &config::certificate_name, read_plain_text), common},
      {parsed({"audit_file", text}, &config::audit_file, read_optional_path), common, 13,
       "The file for the audit lines (default: the standard output)", is_private},
      {integer("priority", &config::priority, {1, 100}), cluster, 8,
       "The node's preference in elections, 1 to 100 (default: 1)"},
      {parsed({"memory_max", setting_type::size}, &config::memory_max, read_memory_limit), cluster,
       9, "The node's memory limit, such as 2GiB"},
      {parsed({"zone", text}, &config::zone, read_failure_domain), cluster, 5,
       "The node's failure domain, such as a rack"},
      {parsed({"host", text}, &config::host, read_failure_domain), cluster, 6,
       "The name of a machine that several nodes share"},
      {integer("weight", &config::weight, {1, 1000}), cluster, 7,
       "The node's relative share of the replicas (default: 1)"},
      {parsed({"interface", text}, &config::interface, read_plain_text), addresses, 12,
       "The network interface for virtual addresses", is_private},
      {integer("threads", &config::threads, {1, 1024}), cluster, 10,
       "The number of threads for CAF actors (default: the cores)"},
      {integer("http_threads", &config::http_threads, {1, 64}), cluster, 11,
       "The number of threads that serve --admin (default: by the cores)"},
  };
  return rows;
}

std::vector<std::string> node_key_names(std::initializer_list<node_key_scope> scopes) {
  std::vector<std::string> names;
  for (const auto& key : node_keys())
    if (std::ranges::count(scopes, key.scope) > 0) names.push_back(key.name);
  return names;
}

// -- All tables

namespace {

std::vector<listed_setting> list_settings() {
  std::vector<listed_setting> listed;
  const auto add = [&listed](const char* table, const auto& rows) {
    for (const auto& each : rows) listed.push_back({table, &each});
  };
  add("cluster", cluster_keys());
  add("timing", timing_keys());
  add("link", link_keys());
  add("log", log_keys());
  add("moves", move_keys());
  add("tracing", tracing_keys());
  add("service", service_keys());
  add("service", address_keys());
  add("service", group_keys());
  add("singleton", group_keys());
  add("singleton", singleton_keys());
  add("node", node_keys());
  return listed;
}

/// Returns true if `key` is "TABLE.NAME", or "TABLE.ANY.NAME" for a service or a singleton.
bool is_key_of(std::string_view key, std::string_view table, std::string_view name) {
  // The name of a service or a singleton may contain further dots.
  const auto dots = std::ranges::count(key, '.');
  const bool has_form = table == "service" || table == "singleton" ? dots >= 2 : dots == 1;
  return has_form && key.substr(0, key.find('.')) == table &&
         key.substr(key.rfind('.') + 1) == name;
}

}  // namespace

const std::vector<listed_setting>& all_settings() {
  static const auto& listed = *new std::vector{list_settings()};
  return listed;
}

const setting_info* find_setting(std::string_view key) {
  for (const auto& each : all_settings())
    if (is_key_of(key, each.table, each.row->name)) return each.row;
  return nullptr;
}

}  // namespace understudy
