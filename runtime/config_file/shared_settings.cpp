#include "runtime/config_file/shared_settings.hpp"

#include "runtime/config_file/common_tables.hpp"
#include "runtime/config_file/setting_table.hpp"
#include "runtime/core/config/variables.hpp"

#include <xxhash.h>

#include <algorithm>
#include <sstream>

namespace understudy {

namespace {

/// Stands for the file name in errors. Never destroyed, because a node may outlive main().
const std::string& settings_file() {
  static const auto& name = *new std::string{"the settings"};
  return name;
}

/// The first line of settings for which has_references() is true. It never changes.
constexpr std::string_view references_mark =
    "# Each node replaces the variables in the program's tables for itself.\n";

bool is_program_table(const toml::key& name) {
  return std::ranges::count(framework_tables(), name.str()) == 0;
}

/// Replaces the variables in all strings below `value`. Keeps a string whose replacement fails.
void expand_all_variables(toml::node& value) {
  if (auto* text = value.as_string()) {
    if (const auto expanded = expand_variables(text->get())) text->get() = *expanded;
  } else if (auto* table = value.as_table()) {
    for (auto&& [name, child] : *table) expand_all_variables(child);
  } else if (auto* array = value.as_array()) {
    for (auto& child : *array) expand_all_variables(child);
  }
}

/// Copies each string with a `${` from `file` to the same place in `stored`, if that has a string.
void copy_references(const toml::node& file, toml::node& stored) {
  if (file.is_string() && stored.is_string()) {
    const auto& text = file.as_string()->get();
    if (text.find("${") != std::string::npos) stored.as_string()->get() = text;
  } else if (file.is_table() && stored.is_table()) {
    for (auto&& [name, child] : *stored.as_table())
      if (const auto* source = file.as_table()->get(name)) copy_references(*source, child);
  } else if (file.is_array() && stored.is_array()) {
    // In arrays of different lengths, the same position need not have the same meaning.
    const auto& sources = *file.as_array();
    auto& elements = *stored.as_array();
    if (sources.size() != elements.size()) return;
    for (std::size_t i = 0; i < sources.size(); ++i) copy_references(sources[i], elements[i]);
  }
}

std::vector<std::string> key_names_of(const toml::table* table) {
  std::vector<std::string> names;
  if (table != nullptr)
    for (const auto& [name, value] : *table) names.emplace_back(name.str());
  return names;
}

/// Adds each value below `table` to `out`, as one line of text under the value's dotted name.
void flatten_settings(const toml::table& table, const std::string& path,
                      std::map<std::string, std::string>& out) {
  for (const auto& [name, value] : table) {
    const auto key = path + std::string{name.str()};
    if (const auto* inner = value.as_table()) {
      // A service without keys must still show up as a difference.
      if (path == "service.") out[key] = "a table";
      flatten_settings(*inner, key + ".", out);
      continue;
    }
    std::ostringstream text;
    text << toml::json_formatter{value, toml::format_flags::none};
    out[key] = text.str();
    std::erase(out[key], '\n');
  }
}

/// Removes `command` from each table `check` in or below `node`.
void erase_check_commands(toml::node& node) {
  if (auto* array = node.as_array())
    for (auto& each : *array) erase_check_commands(each);
  if (auto* table = node.as_table()) {
    if (auto* check = (*table)["check"].as_table()) check->erase("command");
    for (auto&& [name, each] : *table) erase_check_commands(each);
  }
}

/// Removes the keys that matter only for the creation of the cluster. `table` may be null.
template <class Rows>
void erase_founding_keys(toml::table* table, const Rows& rows) {
  if (table == nullptr) return;
  for (const auto& each : rows)
    if (each.effect == takes_effect::at_founding) table->erase(each.name);
}

std::map<std::string, std::string> shared_values_of(toml::table root) {
  erase_check_commands(root);
  std::map<std::string, std::string> values;
  flatten_settings(root, "", values);
  // Wherever a service accepts both words, they select the same reads.
  for (auto& [key, value] : values)
    if (key.starts_with("service.") && key.ends_with(".reads") && value == "\"linearizable\"")
      value = "\"quorum\"";
  return values;
}

std::uint64_t hash_of_values(const std::map<std::string, std::string>& values) {
  std::string lines;
  for (const auto& [key, value] : values)
    lines += key + "=" + (key == "cluster.users" ? "" : value) + "\n";
  return lines.empty() ? 0 : XXH3_64bits(lines.data(), lines.size());
}

/// Returns the schema that allows exactly the tables of `root`.
config_schema schema_of_tables(const toml::table& root) {
  return {.services = key_names_of(root["service"].as_table()),
          .frontend_keys = {},
          .singletons = key_names_of(root["singleton"].as_table()),
          .tables = key_names_of(&root)};
}

result<cluster_config> read_shared_tables(const toml::table& root,
                                          const config_schema& schema) try {
  if (root.contains("node"))
    return failure{errc::invalid_config, "the shared settings have no [[node]] tables"};
  return read_framework_tables({root, "", settings_file()}, schema, file_purpose::settings);
} catch (const config_error& error) {
  return failure{errc::invalid_config, error.what()};
}

access_rules read_access_rules(const toml::table& root) {
  toml::table access{{"name", "unused"}};
  const auto known_keys = key_names(cluster_keys());
  // A misspelled access key counts too, and makes the rules invalid.
  if (const auto* cluster = root["cluster"].as_table())
    for (const auto& [name, value] : *cluster) {
      const auto* row = find_setting("cluster." + closest_match(name.str(), known_keys));
      if (row != nullptr && row->effect == takes_effect::at_once) access.insert(name, value);
    }
  auto config = read_shared_tables(toml::table{{"cluster", std::move(access)}}, {});
  if (!config) return {};
  return {anonymous_role_of(*config), config->http_hosts, config->http_origins, config->insecure,
          !config->users.empty()};
}

void upgrade_service(toml::table& service) {
  service.erase("idempotency_memory");
  const auto pattern = service["replication"].value_or(std::string{"leader-follower"});
  if (pattern == "leaderless" && service["reads"] == "linearizable")
    service.insert_or_assign("reads", "quorum");
  // These two had no effect.
  if (pattern == "leader-follower" && service["acknowledge"] == "async") service.erase("reads");
  if (pattern != "leader-follower" && service["durability"] == "interval") {
    service.erase("durability");
    service.erase("sync_interval_ms");
  }
}

void upgrade_tables(toml::table& root) {
  if (auto* cluster = root["cluster"].as_table()) cluster->erase("existing");
  auto* services = root["service"].as_table();
  for (const auto& name : key_names_of(services)) {
    if ((*services)[name]["replication"] == "none") services->erase(name);
    if (auto* service = (*services)[name].as_table()) upgrade_service(*service);
  }

  const auto clamp = [&root](const char* key, std::int64_t low, std::int64_t high) {
    if (auto* value = root["timing"][key].as_integer())
      value->get() = std::clamp(value->get(), low, high);
  };
  clamp("heartbeat_timeout_ms", 4, hour_ms);
  clamp("request_timeout_ms", 4, hour_ms);
  clamp("election_timeout_min_ms", 1, 60'000);
  // These must stay above the request timeout, and within half of the election timeout.
  clamp("stall_timeout_ms", 5, hour_ms);
  clamp("leader_heartbeat_ms", 1, 30'000);
}

/// Returns true if `key` is the table `table`, or lies in it.
bool is_in_table(const std::string& key, const std::string& table) {
  return key == table || key.starts_with(table + ".");
}

}  // namespace

struct shared_settings::content {
  std::string text;
  toml::table root;
  result<cluster_config> tables = read_shared_tables(root, schema_of_tables(root));
  access_rules access = read_access_rules(root);
  std::map<std::string, std::string> values = shared_values_of(root);
  std::uint64_t hash = hash_of_values(values);
};

namespace {

shared_settings share_content(shared_settings::content parsed) {
  return shared_settings{std::make_shared<const shared_settings::content>(std::move(parsed))};
}

shared_settings parse_settings_text(std::string text, bool is_stored) try {
  if (text.empty()) return {};
  auto root = toml::parse(text);
  if (is_stored) upgrade_tables(root);
  return share_content({std::move(text), std::move(root)});
} catch (const toml::parse_error&) {
  return share_content({std::move(text), toml::table{},
                        failure{errc::invalid_config, "the settings are not valid TOML"}});
}

/// Returns the settings with the tables of `root`, and gives them a text.
shared_settings format_settings(toml::table root, bool has_references) {
  root.erase("node");
  const bool has_program_table = std::any_of(
      root.begin(), root.end(), [](const auto& each) { return is_program_table(each.first); });
  std::ostringstream text;
  if (has_references && has_program_table) text << references_mark;
  text << toml::toml_formatter{root, toml::format_flags::none} << "\n";
  return share_content({text.str(), std::move(root)});
}

const toml::table& table_of(const shared_settings& settings) {
  return settings.root().raw_table();
}

}  // namespace

access_rules stricter_of(access_rules x, const access_rules& y) {
  const auto keep_common = [](auto& names, const auto& others) {
    std::erase_if(names, [&](const auto& each) { return std::ranges::count(others, each) == 0; });
  };
  x.anonymous = std::min(x.anonymous, y.anonymous);
  keep_common(x.http_hosts, y.http_hosts);
  keep_common(x.http_origins, y.http_origins);
  return x;
}

user_role anonymous_role_of(const cluster_config& cluster) {
  // By default, a cluster without users is open, and one with users requires a login.
  return parse_user_role(cluster.anonymous)
      .value_or(cluster.users.empty() ? user_role::operate : user_role::none);
}

shared_settings::shared_settings() {
  static const auto& none = *new shared_settings{share_content({"", toml::table{}})};
  content_ = none.content_;
}

const std::string& shared_settings::text() const {
  return content_->text;
}

toml_reader shared_settings::root() const {
  return {content_->root, "", settings_file()};
}

const result<cluster_config>& shared_settings::tables() const {
  return content_->tables;
}

const access_rules& shared_settings::access() const {
  return content_->access;
}

const std::map<std::string, std::string>& shared_settings::values() const {
  return content_->values;
}

std::uint64_t shared_settings::hash() const {
  return content_->hash;
}

bool shared_settings::has_references() const {
  return text().starts_with(references_mark);
}

shared_settings parse_settings(std::string text) {
  return parse_settings_text(std::move(text), /*is_stored=*/false);
}

shared_settings upgrade_stored(std::string text) {
  return parse_settings_text(std::move(text), /*is_stored=*/true);
}

shared_settings shared_settings_of(const toml_reader& file) {
  auto table = file.raw_table();
  for (auto&& [name, each] : table)
    if (!is_program_table(name)) expand_all_variables(each);
  if (auto* services = table["service"].as_table())
    for (auto&& [name, each] : *services) erase_founding_keys(each.as_table(), service_keys());
  erase_founding_keys(table["cluster"].as_table(), cluster_keys());
  // The settings have no addresses, from which a node that joins could derive the same default.
  if (const auto profile = default_profile_of(file.with_variables()); profile != "local")
    if (auto* cluster = table["cluster"].as_table()) cluster->insert("profile", profile);
  return format_settings(std::move(table), /*has_references=*/true);
}

const std::vector<std::string>& framework_tables() {
  static const auto& names = *new std::vector<std::string>{
      "cluster", "timing", "link", "log", "moves", "tracing", "service", "singleton", "node"};
  return names;
}

shared_settings with_references(const shared_settings& stored, const shared_settings& file) {
  if (stored.has_references() || file.text().find("${") == std::string::npos) return stored;
  const auto& source = table_of(file);
  auto table = table_of(stored);
  for (auto&& [name, each] : table)
    if (is_program_table(name) && source.contains(name)) copy_references(*source.get(name), each);
  if (table == table_of(stored)) return stored;
  return format_settings(std::move(table), /*has_references=*/true);
}

std::uint64_t hash_with_values(const shared_settings& file) {
  auto table = table_of(file);
  for (auto&& [name, each] : table)
    if (is_program_table(name)) expand_all_variables(each);
  return hash_of_values(shared_values_of(std::move(table)));
}

bool has_tables_besides_cluster(const shared_settings& settings) {
  const auto& table = table_of(settings);
  return table.size() > (table.contains("cluster") ? 1u : 0u);
}

status check_added_tables(const shared_settings& previous, const shared_settings& next,
                          const config_schema& schema) {
  // Narrow the tables of `next` to the known ones, so that the reader reports any other.
  const auto before = schema_of_tables(table_of(previous));
  auto allowed = schema_of_tables(table_of(next));
  for (const auto names :
       {&config_schema::services, &config_schema::singletons, &config_schema::tables})
    std::erase_if(allowed.*names, [&](const std::string& name) {
      return std::ranges::count(before.*names, name) + std::ranges::count(schema.*names, name) == 0;
    });
  const auto parsed = read_shared_tables(table_of(next), allowed);
  return parsed ? status{done{}} : parsed.error();
}

bool settings_difference::is_live() const {
  const auto* row = find_setting(key);
  return row != nullptr && row->effect == takes_effect::at_once;
}

bool settings_difference::is_used_by(const cluster_config& node) const {
  // A name may contain dots, so the key cannot be split.
  for (const auto& each : node.services)
    if (is_in_table(key, "service." + each.name)) return true;
  for (const auto& each : node.singletons)
    if (is_in_table(key, "singleton." + each.name)) return true;
  return !key.starts_with("service.") && !key.starts_with("singleton.");
}

std::string settings_difference::describe() const {
  const auto shown = [](const std::string& value) { return value.empty() ? "(not set)" : value; };
  return key + ": " + shown(before) + " -> " + shown(after);
}

std::vector<settings_difference> compare_settings(const shared_settings& before,
                                                  const shared_settings& after) {
  auto old_values = before.values();
  auto new_values = after.values();
  // Give `old_values` the keys of both versions. An empty value means that the key is not set.
  for (const auto& each : new_values) old_values.try_emplace(each.first);

  std::vector<settings_difference> differences;
  for (const auto& [key, value] : old_values) {
    const auto& next = new_values[key];
    // The path of the users file is local to each machine, so only its presence counts.
    const bool differs = key == "cluster.users" ? value.empty() != next.empty() : value != next;
    if (differs) differences.push_back({key, value, next});
  }
  return differences;
}

std::string start_values_of(const shared_settings& settings, const cluster_config* node) {
  std::string lines;
  for (const auto& each : compare_settings({}, settings)) {
    const bool is_used = node == nullptr || each.is_used_by(*node);
    if (is_used && !each.is_live()) lines += each.key + "=" + each.after + "\n";
  }
  return lines;
}

std::vector<std::string> keys_of(const std::vector<settings_difference>& differences) {
  std::vector<std::string> keys;
  for (const auto& each : differences) keys.push_back(each.key);
  return keys;
}

shared_settings with_missing_tables(const shared_settings& settings, const shared_settings& source,
                                    const char* kind, const std::vector<std::string>& names) {
  auto merged = table_of(settings);
  bool has_changed = false;
  for (const auto& name : names) {
    const auto* table = table_of(source)[kind][name].as_table();
    if (table == nullptr) continue;

    // insert() never replaces, so the tables that `settings` have already stay as they are.
    merged.insert(kind, toml::table{});
    auto* tables = merged[kind].as_table();
    if (tables == nullptr) continue;
    const bool is_added = tables->insert(name, *table).second;
    if (is_added) has_changed = true;
  }
  return has_changed ? format_settings(std::move(merged), settings.has_references()) : settings;
}

shared_settings with_removed_services(const shared_settings& next,
                                      const shared_settings& previous) {
  return with_missing_tables(next, previous, "service",
                             key_names_of(table_of(previous)["service"].as_table()));
}

shared_settings without_service(const shared_settings& settings, const std::string& name) {
  auto table = table_of(settings);
  auto* services = table["service"].as_table();
  if (services == nullptr || services->erase(name) == 0) return settings;
  if (services->empty()) table.erase("service");
  return format_settings(std::move(table), settings.has_references());
}

bool has_same_layout(const service_config& x, const service_config& y) {
  return x.replication == y.replication && x.partitions == y.partitions;
}

status check_settings_change(const shared_settings& previous, const shared_settings& next) {
  if (!next.tables()) return next.tables().error();
  // Settings that cannot be parsed put no restriction on their successor.
  if (!previous.tables()) return done{};
  const auto& before = *previous.tables();
  const auto& after = *next.tables();
  if (before.name != after.name)
    return failure{errc::invalid_config,
                   "the cluster's name is " + before.name + ", and cannot change; check the file"};

  // The files of a service depend on its pattern and its partitions.
  for (const auto& each : before.services) {
    const auto* changed = after.find_service(each.name);
    if (changed == nullptr || has_same_layout(each, *changed)) continue;
    return failure{errc::invalid_config,
                   "\"" + each.name + "\" has replication = \"" +
                       std::string{traits_of(each.replication).name} +
                       "\" and partitions = " + std::to_string(each.partitions) +
                       ", which cannot change in this cluster; keep both, or move the data with "
                       "`backup --freeze` and `restore` into a new cluster, with any replication "
                       "and the same partitions or a multiple; if you do not need the records, go "
                       "back to a version without the service, and run `services delete`"};
  }
  return done{};
}

}  // namespace understudy
