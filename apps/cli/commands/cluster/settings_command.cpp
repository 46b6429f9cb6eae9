#include "apps/cli/commands/cluster/settings_command.hpp"

#include "actors/admin/http/settings_api.hpp"
#include "actors/cluster/settings/settings_rules.hpp"
#include "actors/node/entity_setup.hpp"
#include "actors/node/host/node_configuration.hpp"
#include "apps/cli/admin_client.hpp"
#include "apps/cli/command_table.hpp"
#include "apps/cli/commands/cluster_target.hpp"
#include "apps/cli/commands/table.hpp"
#include "runtime/config_file/config_origin.hpp"
#include "runtime/core/config/toml_file.hpp"
#include "runtime/core/json/json.hpp"
#include "runtime/core/users/user_table.hpp"
#include "runtime/live/posix/live_clock.hpp"
#include "runtime/live/posix/live_disk.hpp"
#include "runtime/node/controller_client.hpp"
#include "runtime/node/settings/repair.hpp"

#include <algorithm>

#include "actors/admin/http/api.capnp.h"

namespace understudy {

namespace {

struct settings_options {
  std::string action = "show";  ///< One of show and apply.
  bool dry_run = false;
  std::string data;  ///< The data directory of a stopped node, or empty.

  bool needs_file() const { return action == "apply"; }
};

/// Opens the store of the settings or of the users.
using store_opener = std::function<result<text_store>(store_options)>;

/// Returns the users of `store` together with those of the users file `path`, if the store has no
/// operator and the file has one. Otherwise returns an empty text.
result<std::string> with_first_users(const text_store& store, const std::string& path) {
  // Another machine may have written the file, so a missing users file is no error.
  const auto text = load_text(path);
  if (!text) return std::string{};
  const auto stored = store.load();
  auto users = stored ? user_table::parse(*stored, "the users") : stored.error();
  if (!users) return users.error();
  if (users->has_operator()) return std::string{};

  auto listed = user_table::parse(*text, path);
  if (!listed) return listed.error();
  for (const auto& [name, entry] : listed->users())
    if (!users->users().contains(name))
      if (const auto added = users->add(entry); !added) return added.error();
  return users->has_operator() ? users->to_toml() : "";
}

/// Gives the cluster the users of `file` if that newly asks for logins, and nobody could operate
/// the cluster otherwise. Returns true if the file brings users.
result<bool> apply_first_users(const settings_options& options, const cluster_config& file,
                               const store_opener& open) {
  if (file.users.empty()) return false;
  const auto settings = [&open]() -> result<std::string> {
    const auto store = open({});  // That of a stopped node holds the directory's lock.
    return store ? (*store).load() : store.error();
  }();
  if (!settings) return settings.error();
  const auto stored = upgrade_stored(*settings);
  const auto next = with_removed_services(origin_of(file).file_settings, stored);
  if (stored.access().has_users || !check_settings_change(stored, next)) return false;

  const auto store = open({.is_users = true});
  const auto users = store ? with_first_users(*store, file.users) : store.error();
  if (!users) return users.error();
  if ((*users).empty()) return false;
  if (!options.dry_run)
    if (const auto saved = (*store).save(*users); !saved) return saved.error();
  print_line("users: (no operator) -> those of {}", file.users);
  return true;
}

/// Prints the settings of the cluster, or replaces them with the shared settings of `file`. Returns
/// the exit code.
int run_settings_command(const settings_options& options, const cluster_config& file,
                         const store_opener& open) {
  const auto brings_users =
      options.action == "apply" ? apply_first_users(options, file, open) : result<bool>{false};
  if (!brings_users) return report_failure(brings_users.error().text);
  const auto store = open({.only_checks = options.dry_run});
  const auto current = store ? (*store).load() : store.error();
  if (!current) return report_failure(current.error().text);
  if (options.action == "show") {
    print_document(*current);
    return exit_ok;
  }
  const auto stored = upgrade_stored(*current);
  const auto next = with_removed_services(origin_of(file).file_settings, stored);
  const auto differences = compare_settings(stored, next);
  auto checked = check_settings_change(stored, next);
  for (const auto& each : differences)
    print_line("{}{}", each.describe(), each.is_live() || !checked ? "" : "  (needs a restart)");
  if (differences.empty()) print_line("{} does not differ from the cluster's settings", file.file);
  std::fflush(stdout);
  // A retired value counts as its replacement here, but not in release 0.1.0, so store the file's.
  if (differences.empty() && parse_settings(*current).tables()) {
    // An earlier run may have committed these settings, and failed only for this reason.
    const auto confirmed = (*store).confirm();
    return confirmed || options.dry_run ? exit_ok : report_failure(confirmed.error().text);
  }
  // The cluster would refuse these settings for lack of the users that a dry run has not added.
  if (options.dry_run && *brings_users) return exit_ok;
  if (const auto saved = (*store).save(next.text()); !saved)
    return report_failure(
        (saved.error().code == errc::invalid_input ? "nothing was changed: " : "") +
        saved.error().text);
  if (options.dry_run) return exit_ok;
  print_line("applied {}{}", file.file,
             std::ranges::all_of(differences, &settings_difference::is_live)
                 ? ""
                 : "; next, restart the nodes that `status` names, one at a time");
  return exit_ok;
}

int run_settings_on_stopped_node(const cli_context& context, const settings_options& options) {
  const auto file =
      options.needs_file() ? load_command_file(context, file_purpose::settings) : cluster_config{};
  if (!file) return usage_error(file.error().text);
  if (options.needs_file()) validate_entities(context.application, *file);
  return run_settings_command(options, *file, [&](store_options how) {
    return offline_store(context.application, options.data, how);
  });
}

}  // namespace

text_store cluster_store(const discovered_cluster& found, store_options options) {
  auto nodes = admin_nodes(found.config);
  std::stable_partition(nodes.begin(), nodes.end(),
                        [&](const auto* each) { return each->name == found.contact; });
  const std::string path{options.is_users ? users_path : settings_path};
  const auto call = [&found, nodes, path](const http_request& request, auto reply) -> status {
    const auto response = call_first_reachable(
        found.config, nodes, request, call_timeout(found.config) + std::chrono::seconds{2});
    if (!response)
      return failure{
          response.error().code,
          response.error().text + "; if the cluster is not running, pass --data DIR" +
              (path == users_path ? " for a stopped node, or --file FILE for a new cluster"
                                  : " for a stopped node")};
    if ((*response).status == 200) return from_json((*response).body, reply, unknown_fields::skip);
    const auto text = explanation_in(*response);
    if ((*response).status == 504)
      return failure{errc::timed_out, "the change may still take effect: " + text};
    for (const auto code : {errc::conflict, errc::not_permitted})
      if (codes_in(*response).code == to_string(code)) return failure{code, text};
    return failure{errc::invalid_input, text};
  };
  const auto loaded = std::make_shared<versioned_text>();
  const auto lacking = std::make_shared<std::vector<std::string>>();
  const auto load = [call, path, loaded, lacking]() -> result<std::string> {
    capnp::MallocMessageBuilder arena;
    auto reply = arena.initRoot<message::SharedText>();
    if (const auto called = call({"GET", path, ""}, reply); !called) return called.error();
    *loaded = {reply.getText().cStr(), reply.getVersion()};
    *lacking = read_names(reply.asReader().getBehind());
    return loaded->text;
  };
  const auto save = [call, path, loaded, options](const std::string& text) {
    capnp::MallocMessageBuilder arena;
    auto reply = arena.initRoot<message::NodeCommandReply>();
    http_request request{"POST", path + (options.only_checks ? "/check" : ""),
                         make_json<message::SharedText>([&](auto out) {
                           out.setText(text);
                           out.setVersion(loaded->version);
                         })};
    // This program has read the file, and may be newer than the nodes.
    if (!options.is_users) request.query.emplace("new_tables", "true");
    if (options.is_forced) request.query.emplace("force", "true");
    const auto called = call(request, reply);
    const auto behind = read_names(reply.asReader().getBehind());
    const bool changes_access =
        !options.is_users && parse_settings(text).access() != upgrade_stored(loaded->text).access();
    if (called && (options.withdraws_rights || changes_access)) return require_confirmation(behind);
    warn_of_nodes_behind(behind);
    return called;
  };
  return {load, save, [lacking] { return require_confirmation(*lacking); }};
}

result<text_store> offline_store(const app& application, const std::string& directory,
                                 store_options options) {
  auto storage = live_disk::open_read_only(directory);
  if (storage) storage = live_disk::open_directory(directory);
  if (!storage)
    return failure{storage.error().code,
                   storage.error().text + "; pass the data directory of a stopped node to --data"};
  const auto view = load_view(**storage);
  if (!view)
    return failure{view.error().code, directory + " has no readable cluster view (" +
                                          view.error().text + "); repair another node"};
  const auto earlier = load_repair(**storage).pending_in(*view);
  const auto repaired = earlier.applied_to(*view);
  const auto current = options.is_users ? repaired.users : repaired.settings;
  const auto save = [&application, earlier, options, current, view,
                     disk = *storage](const std::string& wanted) -> status {
    const auto text = options.is_users
                          ? revise_users(current.text, wanted, wall_clock_ms(), options.is_forced)
                          : wanted;
    if (!text) return text.error();
    auto next = earlier;
    auto& changed = options.is_users ? next.users : next.settings;
    changed = versioned_text{*text, current.version};
    // A node must not start with a repair that the cluster would refuse.
    auto valid = metadata::check_shared(*view, options.is_users ? versioned_text{} : next.settings,
                                        next.users);
    const bool uses_tls = std::ranges::any_of((*view).nodes, [](const peer& each) {
      return !each.file_keys.empty() || !each.key_hash.empty();
    });
    if (valid && !options.is_users)
      valid = check_program_settings(application, *view, parse_settings(*text), uses_tls,
                                     /*checks_ports=*/false);
    if (!valid || options.only_checks) return valid;
    const auto stored = store_repair(*disk, next);
    if (stored)
      print_line(stderr,
                 "Start the node. It uses the change at once, and passes it to the other nodes "
                 "when the metadata group has a majority.");
    return stored;
  };
  return text_store{[current] { return current.text; }, save};
}

void add_data_option(CLI::App* command, std::string& directory) {
  for (auto* action : command_parser::actions_of(command))
    action->add_option("--data", directory, "Use the stopped node with this data directory")
        ->excludes("--admin");
}

void define_settings_command(const cli_context& context) {
  auto& parser = context.parser;
  const auto options = std::make_shared<settings_options>();
  auto* command = parser.add_command_with_actions(
      "settings", "Show or change the cluster's shared settings", options->action);
  parser.add_action(command, "show", "Print the shared settings");
  parser
      .add_action(command, "apply",
                  "Commit the tables of the configuration file, apart from [[node]]")
      ->add_flag("--dry-run", options->dry_run, "Only print and check the difference");
  const auto target = std::make_shared<cluster_target>(context, command);
  add_data_option(command, options->data);
  parser.set_handler(command, [&context, options, target] {
    if (!options->data.empty()) return run_settings_on_stopped_node(context, *options);
    const auto run_with_file = [&](const cluster_config& file) {
      return target->with_cluster_of(file, [&](const discovered_cluster& found) {
        return run_settings_command(*options, file,
                                    [&](store_options how) { return cluster_store(found, how); });
      });
    };
    return target->with_file(run_with_file, options->needs_file());
  });
}

}  // namespace understudy
