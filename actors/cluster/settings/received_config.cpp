// A node of an existing cluster may have no complete file. received_config() therefore assembles
// one in memory, from the shared settings of the view and a `[[node]]` table with the node's own
// settings. The reader for ordinary files then parses and validates that table, so both kinds of
// node obey the same rules. without_position() rewrites its errors, which would otherwise name a
// line of a file that does not exist.

#include "actors/cluster/settings/received_config.hpp"

#include "runtime/config_file/common_tables.hpp"
#include "runtime/config_file/config_origin.hpp"
#include "runtime/config_file/node_validator.hpp"
#include "runtime/config_file/setting_table.hpp"
#include "runtime/core/config/file_paths.hpp"
#include "runtime/core/config/toml_file.hpp"
#include "runtime/core/strings.hpp"
#include "runtime/node/cluster/node_contact.hpp"

#include <algorithm>

namespace understudy {

namespace {

/// Stands for the file name in errors. Never destroyed, because a node may outlive main().
const auto& received_file = *new std::string{"the cluster's settings"};

/// Returns the node's `[[node]]` table. The command line gives all values as text, whereas the
/// reader expects some of them as numbers.
toml::table own_node_table(const own_settings& own) {
  toml::table table{{"name", own.name}};
  for (const auto& [key, text] : own.keys) {
    const auto number = parse_number<std::int64_t>(text);
    const auto* row = find_setting("node." + key);
    const bool takes_number =
        row != nullptr && (row->type == setting_type::integer || row->type == setting_type::size);
    if (takes_number && number)
      table.insert_or_assign(key, *number);
    else
      table.insert_or_assign(key, text);
  }
  return table;
}

/// Turns "FILE:LINE: node.KEY: problem" into "--KEY: problem", because the node has no such file.
/// `file` is the path of the shared settings, or empty if they are the cluster's.
failure without_position(const config_error& error, const std::string& file = {}) {
  std::string text = error.what();
  text.erase(0, text.find(": ") + 2);
  if (!file.empty()) return {errc::invalid_config, file + ": " + text};
  if (dynamic_cast<const unset_variable_error*>(&error) != nullptr)
    return {errc::invalid_config, received_file + ": " + text};
  if (!text.starts_with("node."))
    return {errc::invalid_config,
            received_file + ": " + text + "; change the cluster's settings with `settings apply`"};

  // Spell the key as its option: "node.memory_max" is "--memory-max", and "node.name" is "--node".
  text.replace(0, std::string_view{"node."}.size(), "--");
  std::replace(text.begin(), std::ranges::find(text, ':'), '_', '-');
  if (text.starts_with("--name:")) text.replace(0, std::string_view{"--name"}.size(), "--node");
  return {errc::invalid_config, text};
}

/// Removes the tables `[KIND.NAME]` whose names are not in `names`.
void keep_only_tables(toml::table& root, const char* kind, const std::vector<std::string>& names) {
  auto* tables = root[kind].as_table();
  if (tables == nullptr) return;
  for (auto each = tables->begin(); each != tables->end();) {
    if (std::ranges::count(names, each->first.str()) > 0)
      ++each;
    else
      each = tables->erase(each);
  }
}

status check_has_services(const toml::table& root, const config_schema& schema) {
  for (const auto& name : schema.services)
    if (!root["service"][name])
      return failure{
          errc::invalid_config,
          "this program has the service \"" + name +
              "\", but the cluster does not; run the same program as the other nodes, or "
              "pass a file with the service's table to --config"};
  return done{};
}

/// Returns `settings` with the tables of `file` for the services and singletons that the cluster of
/// `view` does not know yet.
shared_settings with_new_groups(const shared_settings& settings, const cluster_view& view,
                                const shared_settings& file, const config_schema& schema) {
  auto singletons = schema.singletons;  // A singleton's table is optional.
  std::erase_if(singletons, [&view](const auto& name) { return view.placements.contains(name); });
  return with_missing_tables(with_missing_tables(settings, file, "service", schema.services), file,
                             "singleton", singletons);
}

/// Reads the users file that `file` names. The view has the users, so no failure is an error.
void read_own_users(own_file& file) {
  if (!file.settings.access().has_users) return;
  const auto path =
      path_from_file(file.path, file.settings.root().table("cluster")->string("users"));
  const auto text = load_text(path);
  if (!text) return;
  auto& listed = file.listed_users;
  listed = parsed_users{*text};
  if (listed.error.empty() && file.error.empty()) file.users = listed.table.to_toml();
  // An empty file exists, and lists nobody.
  listed.text = file.users.empty() ? *text + "\n" : file.users;
}

}  // namespace

result<own_settings> complete_from_file(own_settings own, const toml_document& file,
                                        config_schema schema) {
  // No node is local, because only the shared tables matter.
  schema.read_tables = nullptr;
  const auto valid = load_config(file, schema, local_nodes{""}, file_purpose::settings);
  return file.read([&](const toml_reader& root) {
    const auto from = root.with_variables();
    if (const auto cluster = from.table("cluster"); cluster && own.cluster.empty())
      own.cluster = cluster->string_or("name", "");
    own.file = {.path = file.file(),
                .settings = shared_settings_of(from),
                .error = valid ? "" : valid.error().text};
    own.file.hash_with_values = hash_with_values(own.file.settings);
    read_own_users(own.file);

    // The node's own table supplies the keys that the command line has not set.
    for (const auto& node : from.elements_of("node")) {
      if (node.string("name") != own.name) continue;
      for (const auto& key : node.keys()) {
        if (key == "name" || own.keys.contains(key)) continue;
        const auto value = node.scalar_text(key);
        const bool is_path = std::ranges::count(node_path_keys, key) > 0;
        own.keys[key] = is_path ? path_from_file(file.file(), value) : value;
      }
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
                           node_key_names({node_key_scope::cluster, node_key_scope::addresses}),
                           {});
  } catch (const config_error& error) {
    return without_position(error);
  }
}

result<cluster_config> received_config(const shared_settings& settings, const cluster_view& view,
                                       const own_settings& own, const config_schema& schema,
                                       settings_source source) try {
  // Assemble a file from the shared settings and the node's own table.
  const auto complete = with_new_groups(settings, view, own.file.settings, schema);
  auto table = complete.root().raw_table();
  table.insert_or_assign("node", toml::array{own_node_table(own)});
  if (const auto known = check_has_services(table, schema); !known) return known.error();
  // All nodes must have the same default, whatever their own addresses.
  if (auto* cluster = table["cluster"].as_table()) cluster->insert("profile", "local");

  // Another version of the program may have further tables, services and singletons. Allow the
  // tables, and remove the others.
  auto any_table = schema;
  for (const auto& [name, value] : table) any_table.tables.emplace_back(name.str());
  keep_only_tables(table, "service", schema.services);
  keep_only_tables(table, "singleton", schema.singletons);

  // Read it as usual, but without variables: the settings come from other nodes, and must not
  // expand this node's environment. Then add what only this node knows, and the other nodes.
  const toml_reader root{table, "", received_file};
  auto config = read_framework_tables(root, any_table, file_purpose::member);
  if (!own.file.path.empty()) config.file = own.file.path;
  config.users = path_from_file(own.file.path, config.users);
  config.auto_init = false;
  edit_origin(config) = {.settings = complete,
                         .file_settings = own.file.settings,
                         .file_users = own.file.users,
                         .is_received = true,
                         .seeds = own.seeds};
  config.nodes.front().is_witness = own.is_witness;
  for (const auto& each : view.nodes)
    if (each.name != own.name) config.nodes.push_back(contact_of(each));

  // The program reads its own tables last.
  if (schema.read_tables)
    schema.read_tables(root.for_program({schema.tables, complete.has_references()}), config);
  if (own.cluster.empty() || own.cluster == config.name) return config;
  return failure{errc::invalid_config, "the data directory belongs to cluster " + config.name +
                                           ", not " + own.cluster +
                                           "; correct the name, or use another directory"};
} catch (const config_error& error) {
  return without_position(error, source == settings_source::file ? own.file.path : "");
}

result<cluster_config> config_for_command(const cluster_view& view, const config_schema& schema) {
  // A command is no node, but app::read_config may expect a local one. Give it a stand-in.
  return received_config(
      upgrade_stored(view.settings.text), view,
      {"command-line", {{"address", "127.0.0.1:1"}, {"data", "unused"}, {"interface", "unused"}}},
      schema);
}

status check_nodes_could_start(const cluster_view& view, const shared_settings& settings,
                               bool uses_tls, const config_schema& schema,
                               const std::function<status(const cluster_config&)>& check_node) {
  for (const auto& each : view.nodes) {
    // Describe the node as it would itself. The view lacks its local paths, so stand-ins do.
    own_settings own{each.name,
                     {{"address", each.address}, {"data", "unused"}, {"interface", "unused"}}};
    if (!each.admin.empty()) own.keys["admin"] = each.admin;
    for (const auto& key : schema.frontend_keys)
      if (each.frontends.contains(key)) own.keys[key] = each.frontends.at(key);
    own.is_witness = each.is_witness;
    if (uses_tls) own.keys["tls"] = "unused";
    const auto config = received_config(settings, view, own, schema);
    auto valid = config ? status{done{}} : config.error();
    if (valid && check_node) valid = check_node(*config);
    if (!valid)
      return failure{
          errc::invalid_config,
          "node " + each.name + " could not start with this file: " + valid.error().text};
  }
  return done{};
}

}  // namespace understudy
