// The settings are kept as TOML text, and this file handles that text in two ways:
//
// - To compare or hash two versions, it *flattens* each into a map from dotted keys to values. The
//   layout and the order of the text then do not matter.
// - To validate a version, it adds a stand-in node, and runs the reader for ordinary files.
//
// A *retired* key or value is one that an earlier release has accepted. A file may no longer have
// it, but the settings that a cluster has stored may.

#include "runtime/config_file/shared_settings.hpp"

#include "runtime/config_file/common_tables.hpp"
#include "runtime/config_file/setting_table.hpp"
#include "runtime/core/config/variables.hpp"

#include <xxhash.h>

#include <algorithm>
#include <map>
#include <set>
#include <sstream>

namespace understudy {

namespace {

/// Parses `text`, without the stateless services that stored settings may still have.
toml::table parse_without_stateless_services(const std::string& text) {
  auto table = toml::parse(text);
  auto* services = table["service"].as_table();
  if (services == nullptr) return table;
  for (auto each = services->begin(); each != services->end();) {
    if (each->second.at_path("replication") == "none")
      each = services->erase(each);
    else
      ++each;
  }
  return table;
}

toml::table parse_or_empty(const std::string& text) {
  try {
    return parse_without_stateless_services(text);
  } catch (const toml::parse_error&) {
    return {};
  }
}

/// The first line of settings for which has_references() is true. It never changes.
constexpr std::string_view references_mark =
    "# Each node replaces the variables in the program's tables for itself.\n";

bool is_program_table(const toml::key& name) {
  return std::ranges::count(framework_tables(), name.str()) == 0;
}

std::string settings_text_of(const toml::table& root, bool has_references) {
  static const auto& no_file = *new std::string{};
  const auto text = toml_reader{root, "", no_file}.text_without("node");
  const bool has_program_table = std::any_of(
      root.begin(), root.end(), [](const auto& each) { return is_program_table(each.first); });
  return has_references && has_program_table ? std::string{references_mark} + text : text;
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

/// Returns the values of the settings `text` that nodes take from the cluster, by their keys.
std::map<std::string, std::string> shared_values_of(const std::string& text) {
  auto table = parse_or_empty(text);
  erase_check_commands(table);
  std::map<std::string, std::string> values;
  flatten_settings(table, "", values);
  // Wherever a service accepts both words, they select the same reads.
  for (auto& [key, value] : values)
    if (key.starts_with("service.") && key.ends_with(".reads") && value == "\"linearizable\"")
      value = "\"quorum\"";
  return values;
}

/// Returns the schema that allows exactly the tables of `text`.
config_schema schema_of_tables(const std::string& text) {
  const auto table = parse_or_empty(text);
  return {.services = key_names_of(table["service"].as_table()),
          .frontend_keys = {},
          .singletons = key_names_of(table["singleton"].as_table()),
          .tables = key_names_of(&table)};
}

result<cluster_config> parse_settings_as(const std::string& text, const config_schema& schema) {
  static const auto& file = *new std::string("the settings");
  try {
    auto table = parse_without_stateless_services(text);
    if (table.contains("node"))
      return failure{errc::invalid_config, "the shared settings have no [[node]] tables"};
    // The reader needs one node, and the shared settings have none.
    table.insert("node", toml::array{toml::table{{"name", "stand-in"},
                                                 {"address", "127.0.0.1:1"},
                                                 {"data", "unused"},
                                                 {"interface", "unused"}}});
    return read_received_file({table, "", file}, file, schema, {});
  } catch (const toml::parse_error&) {
    return failure{errc::invalid_config, "the settings are not valid TOML"};
  } catch (const config_error& error) {
    return failure{errc::invalid_config, error.what()};
  }
}

/// Returns find_retired_values() for `text`, which must be valid TOML.
std::map<std::string, std::string> retired_values_of(const std::string& text,
                                                     const timing& timing) {
  const std::string file = "the settings";
  return find_retired_values({toml::parse(text), "", file}, timing);
}

/// Returns true if `key` is the table `table`, or lies in it.
bool is_in_table(const std::string& key, const std::string& table) {
  return key == table || key.starts_with(table + ".");
}

}  // namespace

std::string shared_settings_of(const toml_reader& root) {
  auto table = parse_or_empty(root.text_without("node"));
  if (root.expands_variables())
    for (auto&& [name, each] : table)
      if (!is_program_table(name)) expand_all_variables(each);
  if (auto* services = table["service"].as_table())
    for (auto&& [name, each] : *services) erase_founding_keys(each.as_table(), service_keys());
  erase_founding_keys(table["cluster"].as_table(), cluster_keys());
  // The settings have no addresses, from which a node that joins could derive the same default.
  if (const auto profile = default_profile_of(root); profile != "local")
    if (auto* cluster = table["cluster"].as_table()) cluster->insert("profile", profile);
  return settings_text_of(table, /*has_references=*/true);
}

const std::vector<std::string>& framework_tables() {
  static const auto& names = *new std::vector<std::string>{
      "cluster", "timing", "link", "log", "moves", "tracing", "service", "singleton", "node"};
  return names;
}

bool has_references(const std::string& text) {
  return text.starts_with(references_mark);
}

std::string with_references(const std::string& stored, const std::string& file) {
  if (has_references(stored) || file.find("${") == std::string::npos) return stored;
  const auto source = parse_or_empty(file);
  const auto before = parse_or_empty(stored);
  auto table = before;
  for (auto&& [name, each] : table)
    if (is_program_table(name) && source.contains(name)) copy_references(*source.get(name), each);
  return table == before ? stored : settings_text_of(table, /*has_references=*/true);
}

std::uint64_t hash_with_values(const std::string& file) {
  auto table = parse_or_empty(file);
  for (auto&& [name, each] : table)
    if (is_program_table(name)) expand_all_variables(each);
  return hash_settings(settings_text_of(table, /*has_references=*/false));
}

result<cluster_config> parse_shared_settings(const std::string& text) {
  return parse_settings_as(text, schema_of_tables(text));
}

result<cluster_config> parse_access_settings(const std::string& text) {
  const auto table = parse_or_empty(text);
  toml::table access{{"name", "stand-in"}};
  std::vector<std::string> known_keys;
  std::set<std::string> access_keys;
  for (const auto& each : cluster_keys()) {
    known_keys.emplace_back(each.name);
    if (each.effect == takes_effect::at_once) access_keys.emplace(each.name);
  }

  // A misspelled access key counts too, and makes the result invalid.
  if (const auto* cluster = table["cluster"].as_table())
    for (const auto& [name, value] : *cluster)
      if (access_keys.contains(closest_match(name.str(), known_keys))) access.insert(name, value);
  const toml::table root{{"cluster", std::move(access)}};
  return parse_shared_settings(settings_text_of(root, /*has_references=*/false));
}

bool has_tables_besides_cluster(const std::string& text) {
  const auto table = parse_or_empty(text);
  return table.size() > (table.contains("cluster") ? 1u : 0u);
}

status check_added_tables(const std::string& previous, const std::string& next,
                          const config_schema& schema) {
  // Narrow the tables of `next` to the known ones, so that the reader reports any other.
  const auto before = schema_of_tables(previous);
  auto allowed = schema_of_tables(next);
  for (const auto names :
       {&config_schema::services, &config_schema::singletons, &config_schema::tables})
    std::erase_if(allowed.*names, [&](const std::string& name) {
      return std::ranges::count(before.*names, name) + std::ranges::count(schema.*names, name) == 0;
    });
  const auto parsed = parse_settings_as(next, allowed);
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

std::vector<settings_difference> compare_settings(const std::string& before,
                                                  const std::string& after) {
  auto old_values = shared_values_of(before);
  auto new_values = shared_values_of(after);
  // Give `old_values` the keys of both texts. An empty value means that the key is not set.
  for (const auto& each : new_values) old_values.try_emplace(each.first);

  std::erase_if(old_values, [](const auto& each) { return is_retired(each.first); });

  std::vector<settings_difference> differences;
  for (const auto& [key, value] : old_values) {
    const auto& next = new_values[key];
    // The path of the users file is local to each machine, so only its presence counts.
    const bool differs = key == "cluster.users" ? value.empty() != next.empty() : value != next;
    if (differs) differences.push_back({key, value, next});
  }
  return differences;
}

std::uint64_t hash_settings(const std::string& text) {
  std::string lines;
  for (const auto& each : compare_settings("", text))
    lines += each.key + "=" + (each.key == "cluster.users" ? "" : each.after) + "\n";
  return lines.empty() ? 0 : XXH3_64bits(lines.data(), lines.size());
}

std::string start_values_of(const std::string& text, const cluster_config* node) {
  std::string lines;
  for (const auto& each : compare_settings("", text)) {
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

std::string with_missing_tables(const std::string& text, const std::string& source,
                                const char* kind, const std::vector<std::string>& names) {
  auto merged = parse_or_empty(text);
  const auto from = parse_or_empty(source);
  bool has_changed = false;
  for (const auto& name : names) {
    const auto* table = from[kind][name].as_table();
    if (table == nullptr) continue;

    // insert() never replaces, so the tables that `text` has already stay as they are.
    merged.insert(kind, toml::table{});
    auto* tables = merged[kind].as_table();
    if (tables == nullptr) continue;
    const bool is_added = tables->insert(name, *table).second;
    if (is_added) has_changed = true;
  }
  return has_changed ? settings_text_of(merged, has_references(text)) : text;
}

std::string with_removed_services(const std::string& next, const std::string& previous) {
  return with_missing_tables(next, previous, "service",
                             key_names_of(parse_or_empty(previous)["service"].as_table()));
}

std::string without_service(const std::string& text, const std::string& name) {
  auto table = parse_or_empty(text);
  auto* services = table["service"].as_table();
  if (services == nullptr || services->erase(name) == 0) return text;
  if (services->empty()) table.erase("service");
  return settings_text_of(table, has_references(text));
}

bool has_same_layout(const service_config& x, const service_config& y) {
  return x.replication == y.replication && x.partitions == y.partitions;
}

result<cluster_config> check_settings_change(const std::string& previous, const std::string& next) {
  auto after = parse_shared_settings(next);
  auto before = parse_shared_settings(previous);
  // Settings that cannot be parsed put no restriction on their successor.
  if (!after || !before) return after;
  if (before->name != after->name)
    return failure{errc::invalid_config,
                   "the cluster's name is " + before->name + ", and cannot change; check the file"};

  // A change must not introduce a retired value. Settings that have one already may keep that one.
  const auto kept = retired_values_of(previous, before->timing);
  for (const auto& [key, error] : retired_values_of(next, after->timing))
    if (!kept.contains(key)) return failure{errc::invalid_config, error};

  // The files of a service depend on its pattern and its partitions.
  for (const auto& each : before->services) {
    const auto* changed = after->find_service(each.name);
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
  return after;
}

}  // namespace understudy
