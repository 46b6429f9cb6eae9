// The subcommand `services delete`, which deletes a service that no node runs any more.
#include "actors/admin/http/settings_api.hpp"
#include "apps/cli/admin_client.hpp"
#include "apps/cli/command_table.hpp"
#include "apps/cli/commands/cluster_target.hpp"
#include "runtime/core/json/json.hpp"
#include "runtime/node/cluster/view_codec.hpp"

#include <capnp/message.h>

#include "actors/admin/http/api.capnp.h"

namespace understudy {

namespace {

struct services_options {
  std::string action;
  std::vector<std::string> words;
  bool is_confirmed = false;
};

int run_delete_service(const cluster_config& config, const std::string& name) {
  const http_request request{"POST", std::string{settings_path} + "/services/" + name + "/delete",
                             ""};
  const auto response =
      call_first_reachable(config, admin_nodes(config), request, 2 * call_timeout(config));
  if (!response) return report_failure(no_response_error(response.error()).text);
  if ((*response).status != 200) return report_failure(explanation_in(*response));

  capnp::MallocMessageBuilder arena;
  const auto reply = read_json<message::NodeCommandReply>((*response).body, arena);
  warn_of_nodes_behind(read_names(reply.getBehind()));
  print_line("deleted the service {}; the nodes remove its files", name);
  return exit_ok;
}

}  // namespace

void define_services_command(const cli_context& context) {
  auto& parser = context.parser;
  const auto options = std::make_shared<services_options>();
  auto* command = parser.add_command_with_actions(
      "services", "Delete a service that no node runs any more", options->action);
  auto* remove =
      parser.add_action(command, "delete", "Delete the settings and all records of a service");
  parser.add_words(remove, options->words, "NAME", 1, 1);
  remove->add_flag("--yes", options->is_confirmed, "Confirm that the records are lost for good");
  remove->footer("All nodes must be running. The command is safe to repeat.");
  const auto target = std::make_shared<cluster_target>(context, command);
  parser.set_handler(command, [options, target] {
    const auto& name = options->words.front();
    if (name.empty() || name.find_first_of("/.") != name.npos)
      return usage_error("there is no service \"" + name + "\"");
    if (!options->is_confirmed)
      return usage_error("nothing was changed: this deletes all records and all pending work of " +
                         name + ", and cannot be undone; pass --yes");
    return target->with_cluster(
        [&](const discovered_cluster& found) { return run_delete_service(found.config, name); });
  });
}

}  // namespace understudy
