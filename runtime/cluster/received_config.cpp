#include "runtime/cluster/received_config.hpp"

#include "runtime/cluster/node_contact.hpp"
#include "runtime/config/common_tables.hpp"
#include "runtime/config/node_validator.hpp"
#include "runtime/config/toml_file.hpp"

#include <algorithm>
#include <charconv>

namespace understudy {

namespace {

const std::string received_file = "the cluster's settings";

toml::table own_node_table(const own_settings& own) {
  toml::table table{{"name", own.name}};
  for (const auto& [key, text] : own.keys) {
    std::int64_t number = 0;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
    if ((key == "weight" || key == "priority") && error == std::errc{} && *end == '\0')
      table.insert_or_assign(key, number);
    else
      table.insert_or_assign(key, text);
  }
  return table;
}

/// Turns "FILE:LINE: node.KEY: problem" into "--KEY: problem", because the node has no such file.
failure without_position(const config_error& error) {
  std::string text = error.what();
  text.erase(0, text.find(": ") + 2);
  if (!text.starts_with("node.")) return {errc::invalid_config, received_file + ": " + text};
  text.replace(0, 5, "--");
  std::replace(text.begin(), std::ranges::find(text, ':'), '_', '-');
  if (text.starts_with("--name:")) text.replace(0, 6, "--node");
  return {errc::invalid_config, text};
}

/// Removes the tables `[KIND.NAME]` whose names are not in `names`.
void keep_only_tables(toml::table& root, const char* kind, const std::vector<std::string>& names) {
  auto* tables = root[kind].as_table();
  if (tables == nullptr) return;
  for (auto each = tables->begin(); each != tables->end();)
    each = std::ranges::count(names, each->first.str()) > 0 ? std::next(each) : tables->erase(each);
}

status check_has_services(const toml::table& root, const config_schema& schema) {
  for (const auto& name : schema.services)
    if (!root["service"][name])
      return failure{
          errc::invalid_config,
          "this program has the service \"" + name +
              "\", but the cluster does not; run the same program as the other nodes, or "
              "first upgrade a node that has a configuration file"};
  return done{};
}

std::vector<node_config> other_nodes_of(const cluster_view& view, const own_settings& own) {
  std::vector<node_config> nodes;
  for (const auto& each : view.nodes)
    if (each.name != own.name) nodes.push_back(contact_of(each));
  return nodes;
}

}  // namespace

result<own_settings> complete_from_file(own_settings own, const std::string& file) {
  return load_toml(file, [&own](const toml_reader& root) {
    const auto from = root.with_variables();
    if (const auto cluster = from.table("cluster")) {
      if (own.cluster.empty()) own.cluster = cluster->string_or("name", "");
      if (own.users.empty()) own.users = cluster->string_or("users", "");
    }
    for (const auto& node : from.elements_of("node")) {
      if (node.string("name") != own.name) continue;
      for (const auto& key : node.keys())
        if (key != "name" && !own.keys.contains(key)) own.keys[key] = node.scalar_text(key);
    }
    return own;
  });
}

result<node_config> read_own_node(const own_settings& own, const config_schema& schema) {
  try {
    const auto table = own_node_table(own);
    const toml_reader from{table, "node", received_file};
    for (const auto* key : {"address", "data"})
      if (!from.has(key)) from.fail(key, "missing; a node that joins needs --address and --data");
    return read_node_table(from, schema.frontend_keys,
                           {"priority", "memory_max", "zone", "host", "weight", "interface"}, {});
  } catch (const config_error& error) {
    return without_position(error);
  }
}

result<cluster_config> received_config(const cluster_view& view, const own_settings& own,
                                       const config_schema& schema) {
  try {
    auto table = toml::parse(view.settings);
    table.insert_or_assign("node", toml::array{own_node_table(own)});
    if (auto* cluster = table["cluster"].as_table(); cluster != nullptr && !own.users.empty())
      cluster->insert_or_assign("users", own.users);
    if (const auto known = check_has_services(table, schema); !known) return known.error();
    keep_only_tables(table, "service", schema.services);
    keep_only_tables(table, "singleton", schema.singletons);
    const toml_reader root{table, "", received_file};
    auto config = read_received_file(root, received_file, schema, other_nodes_of(view, own));
    config.shared_settings = view.settings;
    config.seeds = own.seeds;
    config.nodes.front().is_witness = own.is_witness;
    config.uses_published_users = !config.users.empty() && own.users.empty();
    if (own.cluster.empty() || own.cluster == config.name) return config;
    return failure{errc::invalid_config, "the data directory belongs to cluster " + config.name +
                                             ", not " + own.cluster +
                                             "; correct the name, or use another directory"};
  } catch (const toml::parse_error&) {
    return failure{errc::corrupted, received_file + " are not valid TOML"};
  } catch (const config_error& error) {
    return without_position(error);
  }
}

std::string with_removed_services(const std::string& next, const std::string& previous) {
  try {
    auto merged = toml::parse(next);
    const auto older = toml::parse(previous);
    const auto* services = older["service"].as_table();
    if (services == nullptr) return next;
    merged.insert("service", toml::table{});
    bool has_changed = false;
    if (auto* kept = merged["service"].as_table())
      for (const auto& [name, table] : *services) has_changed |= kept->insert(name, table).second;
    return has_changed ? toml_reader{merged, "", received_file}.text_without("node") : next;
  } catch (const toml::parse_error&) {
    return next;
  }
}

}  // namespace understudy
