// configure_from_file(), at the end of the file, chooses the source of the shared settings. It
// takes the first of these that exists:
//
// 1. The newest *view* in the data directories of the local nodes. The view is the cluster's
//    committed state, and includes the settings. An offline repair in the directory overrides them.
// 2. The view of another node of the file.
// 3. The file itself, which then seeds a new cluster.
//
// The other functions build the program's *language*: the config_schema that says which services
// and keys a file may have, and which checks the settings must pass.

#include "actors/node/host/node_configuration.hpp"

#include "actors/cluster/metadata/settings_rules.hpp"
#include "actors/node/components.hpp"
#include "actors/node/entity_setup.hpp"
#include "actors/node/frontend.hpp"
#include "actors/node/program.hpp"
#include "runtime/config_file/config_origin.hpp"
#include "runtime/config_file/shared_settings.hpp"
#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/core/config/program_state.hpp"
#include "runtime/core/config/toml_file.hpp"
#include "runtime/core/users/user_table.hpp"
#include "runtime/live/net/join/join_client.hpp"
#include "runtime/node/cluster/former_member_mark.hpp"
#include "runtime/node/cluster/node_contact.hpp"
#include "runtime/node/settings/repair.hpp"
#include "runtime/node/settings/schema_rules.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <net/if.h>

namespace understudy {

namespace {

/// Returns the request with which a member asks for the view, or nullopt if the certificate files
/// are invalid. The start of the node reports that error.
std::optional<join_request> member_request(const own_settings& own) {
  join_request request{own.cluster, {node_id_of(own.name), own.name}};
  if (!own.keys.contains("tls")) return request;
  const auto files = read_tls_files(resolve_path(own.keys.at("tls")));
  const auto credentials = files ? tls_credentials::for_client(*files) : files.error();
  if (!credentials) return std::nullopt;
  request.credentials = *credentials;
  return request;
}

/// Returns the committed view in the directory `data`, or nullopt. The start of the node reports a
/// directory that is damaged or belongs to another node.
std::optional<cluster_view> stored_view_of(const own_settings& own, const std::string& data,
                                           bool asks_peers) {
  const auto existing = live_disk::open_read_only(data);
  if (!existing || !check_claimable(**existing, own.cluster, own.name)) return std::nullopt;
  const auto stored = load_view(**existing);
  if (!stored) return std::nullopt;

  // Ask the peers for a newer view. Storing that view needs the directory's lock. If another
  // process has the lock, the stored view must do.
  if (asks_peers && check_membership(**existing))
    if (const auto locked = live_disk::open_directory(data))
      return current_view(**locked, *stored, own);
  return load_repair(**existing).applied_to(*stored);
}

/// Asks the other nodes of the file `listed` for their view, for a node that has stored none.
std::optional<cluster_view> view_from_peers(const own_settings& own, const cluster_config& listed) {
  auto request = member_request(own);
  if (!request) return std::nullopt;
  request->node = configured_peer(*listed.find_node(own.name));
  std::vector<endpoint> peers;
  for (const auto& each : listed.nodes)
    if (each.name != own.name) peers.push_back(each.address);
  return find_view(*request, peers);
}

/// Reads the users file of `config`. Only a node without a view depends on the file.
status read_file_users(cluster_config& config, const std::string& path) {
  if (path.empty()) return done{};
  const auto text = load_text(path);
  if (!text)
    return failure{errc::invalid_config,
                   text.error().text + "; create the users file with `users add --file`"};
  auto users = user_table::parse(*text, path);
  if (!users) return users.error();
  edit_origin(config).file_users = users->to_toml();
  return done{};
}

/// Returns true if a client port of `node` accepts connections to the virtual `address`.
bool listens_at(const node_config& node, const ip_prefix& address) {
  const auto accepts = [&](const endpoint& each) {
    return each.host == "::" || (each.host == "0.0.0.0" && !address.v6);
  };
  return (node.admin.port != 0 && accepts(node.admin)) ||
         std::ranges::any_of(node.frontends,
                             [&](const auto& each) { return accepts(each.second); });
}

/// Checks that the first node of `config` could start. Omits the checks that depend on that node's
/// machine, so that any node can run this on behalf of another.
status check_start(const app& application, const cluster_config& config, bool checks_ports) try {
  validate_entities(application, config);
  if (auto supported = validate_components(config); !supported) return supported;
  return checks_ports ? validate_client_ports(config, config.nodes.front()) : done{};
} catch (const std::exception& e) {
  return failure{errc::invalid_config, e.what()};
}

/// Checks that this machine has the network interface for the virtual addresses.
status check_own_interface(const cluster_config& config) {
  const auto& own = config.nodes.front();
  for (const auto& each : config.services)
    if (each.addresses && !own.is_witness && ::if_nametoindex(own.interface.c_str()) == 0)
      return failure{errc::invalid_config, "this machine has no interface " + own.interface +
                                               " for the addresses of " + each.name};
  return done{};
}

}  // namespace

status validate_client_ports(const cluster_config& config, const node_config& node) {
  for (const auto& service : config.services) {
    if (!service.addresses || node.is_witness) continue;
    for (const auto& address : service.addresses->addresses)
      if (!listens_at(node, address))
        return failure{errc::invalid_config,
                       fmt::format("no client port of node {} listens at {}, the virtual address "
                                   "of {}; set the host of {} to {}",
                                   node.name, address_text(address), service.name,
                                   node.frontends.empty() ? "admin" : node.frontends.begin()->first,
                                   address.v6 ? "[::]" : "0.0.0.0")};
  }
  return done{};
}

result<cluster_config> merge_with_file(const cluster_view& view,
                                       const std::vector<own_settings>& members,
                                       cluster_config listed, const config_schema& schema) {
  // Read each local node as the cluster's settings define it, and put it into the file's list.
  result<cluster_config> merged = listed;
  for (const auto& own : members) {
    merged = received_config(view, own, schema);
    if (!merged) return merged;
    auto& node = *std::ranges::find(listed.nodes, own.name, &node_config::name);
    merged->nodes.front().is_witness = node.is_witness;
    node = merged->nodes.front();
  }

  // The settings are those of the view, but the nodes and the path of the users are the file's.
  merged->nodes = std::move(listed.nodes);
  edit_origin(*merged).is_received = false;
  if (!merged->users.empty() && !listed.users.empty()) merged->users = listed.users;
  // The view has the users, so an unreadable file is no error.
  (void)read_file_users(*merged, listed.users);
  return merged;
}

config_schema config_language_of(const app& application) {
  config_schema language;
  for (const auto& service : application.services) {
    language.services.push_back(service.name());
    if (const auto* request = service.first_unroutable())
      language.unpartitionable[service.name()] = request->request.getShortDisplayName().cStr();
  }
  for (const auto& frontend : application.frontends) {
    language.frontend_keys.push_back(frontend->config_key);
    if (frontend->is_public) language.public_frontend_keys.push_back(frontend->config_key);
  }
  for (const auto& each : application.actors)
    if (each.connection) language.frontend_keys.push_back(each.name);
  language.frontend_keys.push_back(http_key);
  for (const auto& singleton : singletons_of(application))
    language.singletons.push_back(singleton.name);
  language.tables = application.config_tables;
  language.read_tables = application.read_config;
  return language;
}

status check_program_settings(const app& application, const cluster_view& view,
                              const std::string& settings, bool uses_tls, bool checks_ports) {
  auto language = config_language_of(application);
  language.read_tables = nullptr;
  language.check_start = [&](const cluster_config& config) {
    return check_start(application, config, checks_ports);
  };
  return check_nodes_could_start(view, settings, uses_tls, language);
}

void prepare_changes(node_settings& settings, const app& application, const run_options& options) {
  settings.file_to_apply = options.file_to_apply;
  settings.check = [&application, uses_tls = settings.started().uses_tls(),
                    checks_ports = !options.embedding](const cluster_view& view,
                                                       const versioned_text& next,
                                                       bool allows_new_tables) {
    // A change must pass the controller's rules, and every node must be able to start with it.
    auto valid = metadata::check_shared(view, next, {});
    if (valid && !allows_new_tables)
      valid = check_added_tables(view.settings.text, next.text, config_language_of(application));
    return valid ? check_program_settings(application, view, next.text, uses_tls, checks_ports)
                 : valid;
  };
}

config_schema node_language_of(const app& application, const run_options& options) {
  auto language = config_language_of(application);
  language.check_schemas = [own = describe_stored_types(application.services, application.version),
                            accepted = options.accepted_schema_change](std::string_view catalog) {
    const auto checked = check_schemas(catalog, own, accepted);
    return checked ? status{done{}} : checked.error();
  };
  language.falls_back_to_file = options.file_to_apply && *options.file_to_apply;
  // With `--apply-settings`, a node that cannot start with the stored settings falls back to its
  // file. The start itself would run these checks only after that choice, so they also run here.
  if (language.falls_back_to_file)
    language.check_start = [&application,
                            owns_ports = !options.embedding](const cluster_config& config) {
      const auto valid = check_start(application, config, owns_ports);
      return valid && owns_ports ? check_own_interface(config) : valid;
    };
  return language;
}

cluster_view current_view(live_disk& storage, const cluster_view& stored, const own_settings& own) {
  const auto request = member_request(own);
  // A node at a new address may be a copy of a production node, for example in a test. It must not
  // contact the nodes of its stored view before it knows which of their addresses to distrust.
  const auto* entry = stored.find(node_id_of(own.name));
  const auto address = parse_endpoint(own.keys.at("address"));
  const bool has_moved = entry != nullptr && address && entry->address != to_string(*address);
  return load_repair(storage).applied_to(
      request && !has_moved ? refresh_view(storage, stored, *request, own.seeds) : stored);
}

result<cluster_config> configure_from_file(const std::string& file, const config_schema& schema,
                                           const local_nodes& local, bool asks_peers,
                                           const warning_sink& warn) {
  // Read the file without calling the program's read_tables. The cluster's settings may override
  // the file, and the program must see only the tables that are in effect.
  auto without_side_effects = schema;
  without_side_effects.read_tables = nullptr;
  auto listed = load_config(file, without_side_effects, local, file_purpose::running);

  // Name the local nodes. The file may be invalid, which a node with a stored view tolerates.
  std::vector<std::string> names;
  if (local.only) names = {*local.only};
  if (!local.only && listed)
    for (const auto& each : listed->nodes) names.push_back(each.name);
  asks_peers = asks_peers && local.only;

  // Find the newest view in their directories, or else at the other nodes of the file.
  std::vector<own_settings> members;
  std::optional<cluster_view> newest;
  for (const auto& name : names) {
    auto own = complete_from_file({name}, file);
    auto node = own ? read_own_node(*own, schema) : own.error();
    if (!node) break;
    members.push_back(*own);
    auto view = stored_view_of(members.back(), node->data, asks_peers);
    if (view && (!newest || view->version > newest->version)) newest = std::move(view);
  }
  const bool is_stored = newest.has_value();
  if (!is_stored && asks_peers && listed && !members.empty())
    newest = view_from_peers(members.front(), *listed);

  // Without any view, the file seeds a new cluster, and must be valid.
  if (!newest) {
    auto seed = load_config(file, schema, local);
    if (!seed) return seed;
    if (const auto read = read_file_users(*seed, seed->users); !read) return read.error();
    return seed;
  }

  // With a view, the cluster's settings override those of the file.
  auto config = listed ? merge_with_file(*newest, members, *listed, schema)
                       : received_config(*newest, members.front(), schema);
  if (config && !listed)
    warn("warning: " + listed.error().text + "; the node uses the cluster's settings");
  if (config) edit_origin(*config).has_stored_view = is_stored;
  return config;
}

}  // namespace understudy
