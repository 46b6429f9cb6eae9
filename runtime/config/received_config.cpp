#include "runtime/config/received_config.hpp"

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

std::string list_of_names(std::vector<std::string> names) {
  std::ranges::sort(names);
  std::string text;
  for (const auto& each : names) text += (text.empty() ? "" : ", ") + each;
  return text;
}

/// Checks that this program has the services that the cluster's settings name.
status check_same_services(const toml_reader& root, const config_schema& schema) {
  auto running = root.table("service") ? root.table("service")->keys() : std::vector<std::string>{};
  const auto& offered = schema.services;
  if (list_of_names(running) == list_of_names(offered)) return done{};
  return failure{errc::invalid_config, "the cluster runs [" + list_of_names(running) +
                                           "], but this program has [" + list_of_names(offered) +
                                           "]; run the same program as the other nodes"};
}

std::vector<node_config> other_nodes_of(const cluster_view& view, const own_settings& own) {
  const auto endpoint_of = [](const std::string& text) {
    const auto parsed = parse_endpoint(text);
    return parsed ? *parsed : endpoint{};
  };
  std::vector<node_config> nodes;
  for (const auto& each : view.nodes) {
    if (each.name == own.name) continue;
    auto& node = nodes.emplace_back();
    node.name = each.name;
    node.address = endpoint_of(each.address);
    node.admin = endpoint_of(each.admin);
    node.certificate_name = each.certificate_name;
  }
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
    const toml_reader root{table, "", received_file};
    if (const auto same = check_same_services(root, schema); !same) return same.error();
    auto config = read_received_file(root, received_file, schema, other_nodes_of(view, own));
    config.seeds = own.seeds;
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

}  // namespace understudy
