// configure_from_file(), near the end of the file, looks for the cluster of the nodes of a file:
//
// 1. It takes the newest *view* in the data directories of the local nodes. The view is the
//    cluster's committed state, and includes the settings. An offline repair overrides them.
// 2. Otherwise it takes the view of another node of the file.
// 3. Without any view, the file seeds a new cluster.
//
// The other functions build the program's *language*: the config_schema that says which services
// and keys a file may have, and the checks that `settings apply` must pass.

#include "actors/node/host/node_configuration.hpp"

#include "actors/cluster/settings/settings_rules.hpp"
#include "actors/node/components.hpp"
#include "actors/node/entity_setup.hpp"
#include "actors/node/frontend.hpp"
#include "actors/node/program.hpp"
#include "runtime/config_file/config_origin.hpp"
#include "runtime/config_file/former_paths.hpp"
#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/core/config/program_state.hpp"
#include "runtime/core/config/toml_file.hpp"
#include "runtime/core/users/user_table.hpp"
#include "runtime/live/net/join/join_client.hpp"
#include "runtime/node/cluster/former_member_mark.hpp"
#include "runtime/node/cluster/node_contact.hpp"
#include "runtime/node/settings/repair.hpp"

#include <fmt/format.h>

#include <algorithm>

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

/// Returns the committed view in the directory `data` with its offline repair, or nullopt. The
/// start of the node reports a directory that is damaged or belongs to another node.
std::optional<cluster_view> stored_view_of(const own_settings& own, const std::string& data) {
  const auto existing = live_disk::open_read_only(data);
  if (!existing || !check_claimable(**existing, own.cluster, own.name)) return std::nullopt;
  const auto stored = load_view(**existing);
  if (!stored) return std::nullopt;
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

/// Returns true if a client port of `node` accepts connections to the virtual `address`.
bool listens_at(const node_config& node, const ip_prefix& address) {
  return std::ranges::any_of(client_ports(node), [&](const auto& port) {
    return port.second.host == "::" || (port.second.host == "0.0.0.0" && !address.v6);
  });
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

config_schema without_own_tables(config_schema language) {
  language.read_tables = nullptr;
  return language;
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

cluster_config with_nodes_of_file(cluster_config config, cluster_config listed) {
  // A local node takes the interface of its service from the settings that are in effect.
  auto& own = *std::ranges::find(listed.nodes, config.nodes.front().name, &node_config::name);
  config.nodes.front().is_witness = own.is_witness;
  own = config.nodes.front();

  // The path of the users is the file's too.
  config.nodes = std::move(listed.nodes);
  edit_origin(config).is_received = false;
  if (!config.users.empty() && !listed.users.empty()) config.users = listed.users;
  return config;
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

config_schema command_language_of(const app& application) {
  auto language = config_language_of(application);
  if (!language.read_tables) return language;
  language.read_tables = [read = application.read_config](const toml_reader& file,
                                                          const cluster_config& config) {
    try {
      read(file, config);
    } catch (const unset_variable_error&) {
      return;  // Each node checks the rest at its start, and has a way back.
    } catch (const config_error&) {
      throw;
    } catch (const std::exception& error) {
      file.fail("", error.what());  // Conceals the values of variables.
    }
  };
  return language;
}

status check_program_settings(const app& application, const cluster_view& view,
                              const shared_settings& settings, bool uses_tls, bool checks_ports) {
  return check_nodes_could_start(
      view, settings, uses_tls, without_own_tables(config_language_of(application)),
      [&](const cluster_config& config) { return check_start(application, config, checks_ports); });
}

void prepare_changes(node_settings& settings, const app& application, const run_options& options) {
  settings.check =
      [&application, uses_tls = settings.started().uses_tls(), checks_ports = !options.embedding](
          const cluster_view& view, const versioned_text& next, bool allows_new_tables) {
        // A change must pass the controller's rules, and every node must be able to start with it.
        auto valid = metadata::check_shared(view, next, {});
        const auto wanted = parse_settings(next.text);
        if (valid && !allows_new_tables)
          valid = check_added_tables(upgrade_stored(view.settings.text), wanted,
                                     config_language_of(application));
        return valid ? check_program_settings(application, view, wanted, uses_tls, checks_ports)
                     : valid;
      };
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

namespace {

/// What the local nodes of a file know about their cluster.
struct file_findings {
  /// The file, read without app::read_config, so that the program sees only the tables that are in
  /// effect. A node with a stored view tolerates an invalid file.
  result<cluster_config> listed;
  std::vector<own_settings> members = {};
  std::string first_directory = {};       ///< The data directory of the first of `members`.
  std::optional<cluster_view> view = {};  ///< The newest in their data directories.
};

file_findings find_view_of(const toml_document& file, const config_schema& language,
                           const local_nodes& local) {
  file_findings found{
      load_config(file, without_own_tables(language), local, file_purpose::running)};
  std::vector<std::string> names;
  if (local.only) names = {*local.only};
  if (!local.only && found.listed)
    for (const auto& each : found.listed->nodes) names.push_back(each.name);

  for (const auto& name : names) {
    auto own = complete_from_file({name}, file, language);
    auto node = own ? read_own_node(*own, language) : own.error();
    if (!node) break;
    if (!found.listed) {
      own->file.error = found.listed.error().text;
      own->file.users.clear();
    }
    if (found.members.empty()) found.first_directory = node->data;
    found.members.push_back(*own);
    auto view = stored_view_of(*own, node->data);
    if (view && (!found.view || view->version > found.view->version)) found.view = std::move(view);
  }
  return found;
}

/// Reads the file that seeds a new cluster, and its users file. Both must be valid.
result<cluster_config> load_seed(const toml_document& file, const config_schema& language,
                                 const local_nodes& local) {
  auto seed = load_config(file, language, local);
  if (!seed || seed->users.empty()) return seed;
  const auto text = load_text(seed->users);
  if (!text)
    return failure{errc::invalid_config,
                   text.error().text + "; create the users file with `users add --file`"};
  auto users = user_table::parse(*text, seed->users);
  if (!users) return users.error();
  edit_origin(*seed).file_users = users->to_toml();
  return seed;
}

/// Returns the locked data directory of `own`, or null if the node cannot use it.
std::shared_ptr<live_disk> open_own_directory(const own_settings& own, const std::string& path) {
  const auto storage = live_disk::open_directory(path);
  return storage && check_claimable(**storage, own.cluster, own.name) ? *storage : nullptr;
}

/// Completes `config`, which is that of the first local node, with the other nodes of the file.
result<cluster_config> add_nodes_of_file(cluster_config config, const file_findings& found,
                                         const config_schema& language, const warning_sink& warn) {
  if (!found.listed) {
    warn("warning: " + found.listed.error().text + "; the node uses the cluster's settings");
    return config;
  }

  // Each further local node must also accept the settings that the first has chosen.
  auto listed = *found.listed;
  for (std::size_t i = 1; i < found.members.size(); ++i) {
    const auto further = received_config(origin_of(config).settings, *found.view, found.members[i],
                                         without_own_tables(language));
    if (!further) return further;
    listed.nodes = with_nodes_of_file(*further, listed).nodes;
  }
  return with_nodes_of_file(std::move(config), std::move(listed));
}

}  // namespace

result<cluster_config> configure_from_file(const std::string& path, node_start& start,
                                           const local_nodes& local, const warning_sink& warn) {
  const toml_document file{path};
  if (const auto kept = check_former_paths(file, local); !kept) return kept.error();
  auto found = find_view_of(file, start.language(), local);
  const bool is_view_stored = found.view.has_value();
  if (!is_view_stored && local.only && found.listed && !found.members.empty())
    found.view = view_from_peers(found.members.front(), *found.listed);
  if (!found.view) {
    auto seed = load_seed(file, start.language(), local);
    if (seed) start.plan_seed(*seed);
    return seed;
  }

  // The nodes of one process share their settings, so the first decides for all.
  const auto& own = found.members.front();
  const auto storage = open_own_directory(own, found.first_directory);
  // Storing a newer view needs the directory's lock. Without it, the stored view must do.
  if (is_view_stored && local.only && storage && check_membership(*storage))
    found.view = current_view(*storage, *found.view, own);
  auto config = start.configure(own, *found.view, is_view_stored, storage.get());
  if (!config) return config;
  return add_nodes_of_file(std::move(*config), found, start.language(), warn);
}

result<cluster_config> configure_launcher(const std::string& path, const node_start& start,
                                          const local_nodes& local, const warning_sink& warn) {
  const toml_document file{path};
  if (const auto kept = check_former_paths(file, local); !kept) return kept.error();
  const auto found = find_view_of(file, start.language(), local);
  if (!found.view) return load_seed(file, start.language(), local);
  if (const auto compatible = start.check_stored_types(*found.view); !compatible)
    return compatible.error();

  // Each node chooses its settings itself, and may have a way back from the stored ones.
  auto config = received_config(upgrade_stored(found.view->settings.text), *found.view,
                                found.members.front(), without_own_tables(start.language()));
  if (!config) return found.listed ? found.listed : config;
  return add_nodes_of_file(std::move(*config), found, start.language(), warn);
}

bool record_end(const node_start& start, const std::optional<std::string>& error) {
  if (!start.directory()) return false;
  const auto storage = live_disk::open_directory(*start.directory());
  if (!storage) return false;
  if (error) return start.record_failure(**storage, *error);
  start.record_stop(**storage);
  return false;
}

}  // namespace understudy
