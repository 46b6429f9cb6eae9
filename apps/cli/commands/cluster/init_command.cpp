// The subcommand `init`, which creates the cluster.
#include "apps/cli/commands/cluster/init_command.hpp"

#include "apps/cli/admin_client.hpp"
#include "apps/cli/cluster_status.hpp"
#include "apps/cli/command_table.hpp"
#include "apps/cli/commands/cluster_target.hpp"

#include <algorithm>

namespace understudy {

result<std::string> create_listed_cluster(const cluster_config& config, bool is_on_hold) {
  if (const auto agreed = check_listed_nodes(config); !agreed)
    return failure{agreed.error().code, "nothing was changed: " + agreed.error().text};
  http_request request{"POST", "/api/v1/init", ""};
  if (is_on_hold) request.query.emplace("hold", "true");
  const auto response =
      call_first_reachable(config, admin_nodes(config), request, 2 * call_timeout(config));
  if (!response) return no_response_error(response.error());
  if ((*response).status != 200) return failure{errc::conflict, explanation_in(*response)};
  // A node may have started since the first check.
  if (const auto agreed = check_listed_nodes(config); !agreed) return agreed.error();
  return explanation_in(*response);
}

namespace {

int run_init_command(const cluster_config& config) {
  const auto created = create_listed_cluster(config, /*is_on_hold=*/false);
  if (!created) return report_failure(created.error().text);
  print_line("{}", *created);
  return exit_ok;
}

/// Returns `file` with its nodes in the order in which the commands try the `members`.
cluster_config in_order_of(const std::vector<node_config>& members, cluster_config file) {
  std::ranges::stable_sort(file.nodes, {}, [&](const node_config& each) {
    return std::ranges::find(members, each.name, &node_config::name) - members.begin();
  });
  return file;
}

}  // namespace

void define_init_command(const cli_context& context) {
  auto& parser = context.parser;
  auto* command = parser.add_command(
      "init", "Create the cluster, once all nodes of the file run and are empty");
  command->footer("The command is safe to repeat. The exit code is 0 if the cluster exists.");
  const auto target = std::make_shared<cluster_target>(context, command);
  parser.set_handler(command, [target] {
    return target->with_file([&](const cluster_config& file) {
      return target->with_cluster_of(file, [&](const discovered_cluster& found) {
        // All nodes of the file must agree, also those that an existing cluster does not list.
        if (target->has_admin_address()) return run_init_command(found.config);
        return run_init_command(in_order_of(found.config.nodes, file));
      });
    });
  });
}

}  // namespace understudy
