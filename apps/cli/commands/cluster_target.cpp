#include "apps/cli/commands/cluster_target.hpp"

#include "actors/node/host/node_configuration.hpp"
#include "actors/node/program.hpp"
#include "apps/cli/server_screen.hpp"
#include "runtime/core/config/toml_file.hpp"

namespace understudy {

result<cluster_config> load_command_file(const cli_context& context, file_purpose purpose) {
  return load_config(toml_document{context.parser.config_file()},
                     command_language_of(context.application), local_nodes{""}, purpose);
}

cluster_target::cluster_target(const cli_context& context, CLI::App* command) : context_(context) {
  for (auto* action : command_parser::actions_of(command))
    action->add_option("--admin", admin_,
                       "The admin address of any node, HOST:PORT. Needs no configuration file");
}

int cluster_target::with_cluster(const cluster_action& action) const {
  return with_file([&](const cluster_config& file) { return with_cluster_of(file, action); });
}

int cluster_target::with_file(const file_action& action, bool needs_file) const {
  // With `--admin`, the file need not list any nodes.
  const auto purpose = has_admin_address() ? file_purpose::settings : file_purpose::running;
  const bool reads_file = needs_file || !has_admin_address() || context_.parser.names_config_file();
  const auto file = reads_file ? load_command_file(context_, purpose) : cluster_config{};
  if (!file) return usage_error(file.error().text);

  const auto credentials = client_credentials::from_environment(*file);
  if (!credentials) return usage_error(credentials.error().text);
  screen_servers(*file);
  return action(*file);
}

int cluster_target::with_cluster_of(const cluster_config& file,
                                    const cluster_action& action) const {
  const auto schema = command_language_of(context_.application);
  const auto found = has_admin_address() ? discover_cluster_at(admin_, file, schema)
                                         : discover_cluster(file, schema);
  if (!found)
    return report_failure(found.error().text,
                          found.error().code == errc::invalid_config ? exit_usage : exit_failed);
  return action(*found);
}

void set_cluster_action(const cli_context& context, CLI::App* command,
                        const cluster_target::cluster_action& action) {
  const auto target = std::make_shared<cluster_target>(context, command);
  context.parser.set_handler(command, [target, action] { return target->with_cluster(action); });
}

}  // namespace understudy
