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

int run_delete_service(const cluster_config& config, const std::string& name) {
  const http_request request{"POST", std::string{settings_path} + "/services/" + name + "/delete",
                             ""};
  const auto response =
      call_first_reachable(config, admin_nodes(config), request, 2 * call_timeout(config));
  if (!response) return report_failure(no_response_error(response.error()).text);
  if ((*response).status != 200) return report_failure(explanation_in(*response));

  capnp::MallocMessageBuilder arena;
  auto reply = arena.initRoot<message::NodeCommandReply>();
  if (from_json((*response).body, reply, unknown_fields::skip))
    warn_of_nodes_behind(read_names(reply.asReader().getBehind()));
  print_line("deleted the service {}; the nodes remove its files", name);
  return exit_ok;
}

class services_command final : public cli_command {
 public:
  using cli_command::cli_command;

  CLI::App* add_to(command_parser& parser) override {
    auto* command = parser.add_command_with_actions(
        "services", "Delete a service that no node runs any more", action_);
    auto* remove =
        parser.add_action(command, "delete", "Delete the settings and all records of a service");
    parser.add_words(remove, words_, "NAME", 1, 1);
    remove->add_flag("--yes", is_confirmed_, "Confirm that the records are lost for good");
    remove->footer("All nodes must be running. The command is safe to repeat.");
    target_.add_option_to(command);
    return command;
  }

  int run() override {
    const auto& name = words_.front();
    if (name.empty() || name.find_first_of("/.") != name.npos)
      return usage_error("there is no service \"" + name + "\"");
    if (!is_confirmed_)
      return usage_error("nothing was changed: this deletes all records and all pending work of " +
                         name + ", and cannot be undone; pass --yes");
    return target_.with_cluster(
        [&](const discovered_cluster& found) { return run_delete_service(found.config, name); });
  }

 private:
  std::string action_;
  std::vector<std::string> words_;
  bool is_confirmed_ = false;
  cluster_target target_{context()};
};

}  // namespace

std::unique_ptr<cli_command> make_services_command(const cli_context& context) {
  return std::make_unique<services_command>(context);
}

}  // namespace understudy
