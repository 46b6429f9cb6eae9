#include "apps/cli/commands/settings_command.hpp"

#include "actors/cluster/settings_rules.hpp"
#include "actors/http/settings_api.hpp"
#include "apps/cli/admin_client.hpp"
#include "apps/cli/commands/table.hpp"
#include "runtime/cluster/received_config.hpp"
#include "runtime/cluster/repair.hpp"
#include "runtime/config/shared_settings.hpp"
#include "runtime/json/json.hpp"
#include "runtime/node/controller_client.hpp"
#include "runtime/posix/live_disk.hpp"

#include <algorithm>

#include "actors/http/api.capnp.h"

namespace understudy {

namespace {

/// Checks the rules that depend on a node's addresses, such as the need for `insecure` or `users`.
/// The file may not list every node.
status check_nodes_could_start(cluster_view view, const std::string& settings, bool uses_tls,
                               const config_schema& schema) {
  view.settings.text = settings;
  for (const auto& each : view.nodes) {
    own_settings own{each.name,
                     {{"address", each.address}, {"data", "unused"}, {"interface", "unused"}}};
    if (!each.admin.empty()) own.keys["admin"] = each.admin;
    if (uses_tls) own.keys["tls"] = "unused";
    if (const auto config = received_config(view, own, schema); !config)
      return failure{
          errc::invalid_config,
          "node " + each.name + " could not start with this file: " + config.error().text};
  }
  return done{};
}

/// Applies the controller's rules to `next`, so that a node does not start with a repair that the
/// cluster would refuse.
status check_repair(cluster_view view, const repair& next) {
  capnp::MallocMessageBuilder arena;
  auto command = arena.initRoot<message::ClusterCommand::Shared>();
  write_text(next.settings, command.initSettings());
  write_text(next.users, command.initUsers());
  const auto updated = metadata::update_shared(view, command.asReader());
  return updated ? status{done{}} : updated.error();
}

}  // namespace

text_store cluster_store(const discovered_cluster& found, std::string_view path) {
  auto nodes = admin_nodes(found.config);
  std::ranges::stable_partition(nodes,
                                [&](const auto* each) { return each->name == found.contact; });
  const auto call = [&found, nodes, path](const char* method, std::string body,
                                          auto reply) -> status {
    const auto response =
        call_first_reachable(found.config, nodes, {method, std::string{path}, std::move(body)},
                             call_timeout(found.config) + std::chrono::seconds{2});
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
    return failure{text == concurrent_change_text ? errc::overloaded : errc::invalid_input, text};
  };
  const auto version = std::make_shared<std::uint64_t>();
  const auto load = [call, version]() -> result<std::string> {
    capnp::MallocMessageBuilder arena;
    auto reply = arena.initRoot<message::SharedText>();
    if (const auto called = call("GET", "", reply); !called) return called.error();
    *version = reply.getVersion();
    return std::string{reply.getText().cStr()};
  };
  const auto save = [call, version](const std::string& text) {
    capnp::MallocMessageBuilder arena;
    auto reply = arena.initRoot<message::NodeCommandReply>();
    const auto called = call("POST", make_json<message::SharedText>([&](auto out) {
                               out.setText(text);
                               out.setVersion(*version);
                             }),
                             reply);
    warn_of_nodes_behind(read_names(reply.asReader().getBehind()));
    return called;
  };
  return {load, save};
}

result<text_store> offline_store(const std::string& directory, std::string_view path) {
  auto storage = live_disk::open_read_only(directory);
  if (storage) storage = live_disk::open_directory(directory);
  if (!storage)
    return failure{storage.error().code,
                   storage.error().text + "; pass the data directory of a stopped node to --data"};
  const auto view = load_view(**storage);
  if (!view)
    return failure{view.error().code, directory + " has no cluster view (" + view.error().text +
                                          "); repair another node"};
  const bool is_users = path == users_path;
  const auto earlier = load_repair(**storage).pending_in(*view);
  const auto repaired = earlier.applied_to(*view);
  const auto current = is_users ? repaired.users : repaired.settings;
  const auto save = [earlier, is_users, current, view, disk = *storage](const std::string& text) {
    auto next = earlier;
    (is_users ? next.users : next.settings) = {text, current.version};
    const auto valid = check_repair(*view, is_users ? repair{.users = next.users} : next);
    const auto stored = valid ? store_repair(*disk, next) : valid;
    if (stored)
      print_line(stderr,
                 "Start the node. It uses the change at once, and passes it to the other nodes "
                 "when the metadata group has a majority.");
    return stored;
  };
  return text_store{[current] { return current.text; }, save};
}

int run_settings_command(const settings_options& options, const cluster_config& file,
                         const cluster_view& view, const config_schema& schema,
                         const text_store& store) {
  const auto current = store.load();
  if (!current) return report_failure(current.error().text);
  if (options.action == "show") {
    print_document(*current);
    return exit_ok;
  }
  const auto next = with_removed_services(file.file_settings, *current);
  const auto differences = compare_settings(*current, next);
  auto checked = check_settings_change(*current, next);
  for (const auto& each : differences)
    print_line("{}{}", each.describe(), each.is_live() || !checked ? "" : "  (needs a restart)");
  if (differences.empty()) print_line("{} does not differ from the cluster's settings", file.file);
  std::fflush(stdout);
  if (differences.empty()) return exit_ok;
  // A node that has joined with a token may be the only evidence of TLS.
  const bool uses_tls = std::ranges::any_of(view.nodes, [](const peer& each) {
    return !each.file_keys.empty() || !each.key_hash.empty();
  });
  const auto valid = checked
                         ? check_nodes_could_start(view, next, uses_tls || file.uses_tls(), schema)
                         : checked.error();
  if (!valid) return report_failure("nothing was changed: " + valid.error().text);
  if (options.dry_run) return exit_ok;
  if (const auto saved = store.save(next); !saved) return report_failure(saved.error().text);
  print_line("applied {}{}", file.file,
             std::ranges::all_of(differences, &settings_difference::is_live)
                 ? ""
                 : "; next, restart the nodes that `status` names, one at a time");
  return exit_ok;
}

}  // namespace understudy
