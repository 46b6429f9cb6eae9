#include "actors/admin/http/openapi.hpp"
#include "actors/node/entity_setup.hpp"
#include "actors/node/host/descriptors.hpp"
#include "actors/node/host/node_configuration.hpp"
#include "actors/node/program.hpp"
#include "apps/cli/command_table.hpp"
#include "apps/cli/commands/discovery.hpp"
#include "apps/cli/commands/run_command.hpp"
#include "apps/cli/launcher/node_processes.hpp"
#include "apps/cli/server_screen.hpp"
#include "runtime/core/config/program_state.hpp"
#include "runtime/core/config/toml_reader.hpp"
#include "runtime/core/transport/client_credentials.hpp"
#include "runtime/live/output/line_output.hpp"

#include <algorithm>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <unistd.h>
#include <utility>

namespace understudy {

namespace {

std::string help_examples(const std::string& name) {
  return "Start here:\n  " + name + " cluster --config " + name +
         ".toml      run one process per node on this machine\n  " + name + " status --config " +
         name +
         ".toml       show leaders and replication lag\n"
         "On several machines, with the same file on each:\n  " +
         name + " run --config " + name + ".toml --node a\n  " + name + " init --config " + name +
         ".toml         once, when all nodes run\n";
}

/// Joins a cluster if necessary, and runs the node with the cluster's settings.
int run_joined_node(const command_parser& parser, cli_options& cli, const app& application,
                    const app_factory& make_app) {
  // A join can take minutes. Without a handler, process 1 of a container would lose a SIGTERM in
  // that time, and would run as a member until the SIGKILL.
  const auto previous = std::signal(SIGTERM, [](int) { std::_Exit(exit_ok); });
  auto config =
      join_cluster(cli.run.node, cli.join, node_language_of(application, cli.run), print_warning);
  std::signal(SIGTERM, previous);
  (void)signal_queue{};
  if (!config)
    return report_failure(config.error().text,
                          config.error().code == errc::invalid_config ? exit_usage : exit_failed);
  validate_entities(application, *config);
  config->accepted_schema_change = cli.run.accepted_schema_change;
  cli.run.log = parser.logging(severity::info);
  return run_nodes(make_app, *config, cli.run);
}

/// Runs the launcher of `run --processes`, or one of the processes that join process 0.
int run_in_processes(const command_parser& parser, cli_options& cli, const app& application,
                     const app_factory& make_app) {
  auto schema = config_language_of(application);
  schema.falls_back_to_file = cli.applies_settings;
  cli.run.log = parser.logging(severity::info);
  if (cli.join.seeds.empty()) {
    cli.join.file = parser.config_file();
    auto file =
        configure_from_file(cli.join.file, schema, local_nodes{cli.run.node}, false, print_warning);
    if (!file) return usage_error(file.error().text);
    if (!file->find_node(cli.run.node))
      return usage_error(unknown_node_message(*file, cli.run.node));
    for (unsigned index = 1; index < cli.run.processes; ++index)
      if (const auto name = cli.run.node + "-" + std::to_string(index); file->find_node(name))
        return usage_error("--processes needs the name " + name + ", which belongs to a node of " +
                           cli.join.file + "; rename that node");
  }
  const process_settings first{cli.run.node, cli.join};
  if (cli.run.process < 0) return run_processes(first, cli.run, schema, cli.arguments);
  auto own = further_process(first, static_cast<unsigned>(cli.run.process), schema);
  if (!own) return usage_error(own.error().text);
  cli.run.node = own->name;
  cli.join = own->join;
  return run_joined_node(parser, cli, application, make_app);
}

/// Runs `run` or `cluster`, which use the data directories of the file's nodes.
int use_local_nodes(const command_parser& parser, cli_options& cli, const app& application,
                    const app_factory& make_app) {
  // A signal must wait for the nodes' own queue while the other nodes are asked for the view.
  if (parser.is_selected("run")) (void)signal_queue{};
  const auto& name = cli.run.node;
  auto config = configure_from_file(parser.config_file(), node_language_of(application, cli.run),
                                    name.empty() ? local_nodes{} : local_nodes{name},
                                    parser.is_selected("run"), print_warning);
  if (!config) return usage_error(config.error().text);
  validate_entities(application, *config);
  config->accepted_schema_change = cli.run.accepted_schema_change;
  if (parser.is_selected("cluster")) return run_cluster(*config, parser.logging(severity::warning));
  cli.run.log = parser.logging(severity::info);
  return run_nodes(make_app, *config, cli.run);
}

/// Runs `settings` or `users` on the data directory of a stopped node.
int repair_node(const command_parser& parser, const cli_options& cli, const app& application,
                const cluster_config& file) {
  const bool is_users = parser.is_selected("users");
  const auto store =
      offline_store(application, cli.data, {is_users, cli.users.force, cli.settings.dry_run});
  if (!store) return report_failure(store.error().text);
  return is_users ? run_users_command(cli.users, *store)
                  : run_settings_command(cli.settings, file, *store);
}

/// Runs a command that calls the nodes of a running cluster.
int call_cluster(const command_parser& parser, cli_options& cli, const app& application,
                 const cluster_config& file) {
  if (const auto credentials = client_credentials::from_environment(file); !credentials)
    return usage_error(credentials.error().text);
  screen_servers(file);
  // A single request needs only one of the file's nodes, and must not wait for the others.
  if (parser.is_selected("call") && cli.admin.empty() &&
      (cli.call.node.empty() || file.find_node(cli.call.node)))
    return call_service(application, file, cli.call, cli.call_args);
  const auto found = cli.admin.empty()
                         ? discover_cluster(file, config_language_of(application))
                         : discover_cluster_at(cli.admin, file, config_language_of(application));
  if (!found)
    return report_failure(found.error().text,
                          found.error().code == errc::invalid_config ? exit_usage : exit_failed);
  const auto& config = (*found).config;
  if (cli.nodes.action == "token") return run_token_command(config, cli.token);
  if (parser.is_selected("users"))
    return run_users_command(
        cli.users, cluster_store(*found, {.is_users = true, .is_forced = cli.users.force}));
  if (parser.is_selected("settings"))
    return run_settings_command(cli.settings, file,
                                cluster_store(*found, {.only_checks = cli.settings.dry_run}));
  if (parser.is_selected("init")) return run_init_command(cli.admin.empty() ? file : config);
  if (parser.is_selected("nodes")) return run_nodes_command(config, *(*found).view, cli.nodes);
  if (parser.is_selected("recover"))
    return run_recover_command(application, config, config_language_of(application), cli.recover);
  if (parser.is_selected("losses")) return replay_losses(application, config, cli.losses);
  if (parser.is_selected("status")) return show_status(*found, cli.status);
  if (parser.is_selected("backup")) return run_backup_command(config, cli.backup);
  if (parser.is_selected("restore")) return run_restore_command(application, &config, cli.restore);
  if (parser.is_selected("lead")) return transfer_leadership(*found, cli.lead);
  if (parser.is_selected("entities"))
    return run_entities_command(application, config, cli.entities, false);
  if (parser.is_selected("pending"))
    return run_entities_command(application, config, cli.pending, true);
  if (parser.is_selected("dead-letters"))
    return run_dead_letters_command(application, config, cli.dead_letters);
  return call_service(application, config, cli.call, cli.call_args);
}

int dispatch(const command_parser& parser, cli_options& cli, const app& application,
             const app_factory& make_app) {
  if (parser.is_selected("openapi"))
    return print_response(
        {200, openapi_document(application.name, application.version,
                               callable_services(application), each_node_services(application))});
  if (parser.is_selected("losses") && !cli.losses.replay)
    return list_losses(application, cli.losses);
  if (cli.restore.verify_only) return run_restore_command(application, nullptr, cli.restore);
  if (parser.names_config_file()) cli.join.file = parser.config_file();
  if (cli.applies_settings) {
    if (!cli.join.seeds.empty() && cli.join.file.empty())
      return usage_error("--apply-settings needs a file; pass --config");
    // The check runs first, because the last call of app::read_config counts.
    const auto file = load_config(parser.config_file(), config_language_of(application),
                                  local_nodes{""}, file_purpose::settings);
    cli.run.file_to_apply = file ? result<std::string>{(*file).file_settings} : file.error();
  }
  if (cli.run.processes > 1 && cli.run.process != 0)
    return run_in_processes(parser, cli, application, make_app);
  if (!cli.join.seeds.empty()) return run_joined_node(parser, cli, application, make_app);
  if (parser.is_selected("run") || parser.is_selected("cluster"))
    return use_local_nodes(parser, cli, application, make_app);
  const auto schema = config_language_of(application);
  const bool needs_nodes = cli.admin.empty() && cli.data.empty();
  const auto load = [&] {
    return load_config(parser.config_file(), schema, local_nodes{""},
                       needs_nodes ? file_purpose::running : file_purpose::settings);
  };
  if (parser.is_selected("certs")) return run_certs_command(cli.certs, load);
  if (!cli.users.file.empty()) return run_users_command(cli.users);
  const bool needs_file = needs_nodes || cli.settings.action == "apply" ||
                          (cli.data.empty() && parser.names_config_file());
  const auto file = needs_file ? load() : cluster_config{};
  if (!file) return usage_error(file.error().text);
  if (needs_file) validate_entities(application, *file);
  if (!cli.data.empty()) return repair_node(parser, cli, application, *file);
  return call_cluster(parser, cli, application, *file);
}

/// Replaces the process with a new start of the program. Returns only after an error.
int start_again(char** argv, program_state initial) {
  line_output::shared({})->flush();
  std::error_code ignored;
  std::vector<char*> environment;
  for (auto& each : initial.environment) environment.push_back(each.data());
  environment.push_back(nullptr);
  if (std::filesystem::current_path(ignored) == initial.directory ||
      ::chdir(initial.directory.c_str()) == 0)
    ::execve(std::filesystem::read_symlink("/proc/self/exe", ignored).c_str(), argv,
             environment.data());
  return report_failure(std::string{"cannot start again: "} + std::strerror(errno) +
                        "; restart the node");
}

}  // namespace

int main(int argc, char** argv, const app_factory& make_app) {
  reserve_standard_descriptors();
  const auto application = make_app();
  cli_options cli;
  cli.arguments.assign(argv, argv + argc);
  command_parser parser{application.name, application.description, help_examples(application.name)};
  add_commands(parser, cli, application);
  return parser.execute(argc, argv, [&] {
    program_state initial;
    initial.effect_mask = signal_queue::mask_of_other_threads();
    if (parser.is_selected("run")) program_state::current = &initial;
    const auto reset = kj::defer([] { program_state::current = nullptr; });
    try {
      validate_services(application);
      validate_pages(application);
      const auto code = dispatch(parser, cli, application, make_app);
      return code == start_again_code ? start_again(argv, initial) : code;
    } catch (const config_error& refusal) {  // A restart would not help.
      return report_failure(application.name + ": " + refusal.what(), exit_usage);
    } catch (const std::invalid_argument& refusal) {  // The program is invalid with these settings.
      return report_failure(application.name + ": " + refusal.what(), exit_usage);
    }
  });
}

int main(int argc, char** argv, std::function<service()> single_service) {
  return understudy::main(argc, argv, single_service_app(std::move(single_service)));
}

int main(int argc, char** argv, app application) {
  return understudy::main(
      argc, argv, app_factory{[shared_app = std::move(application)] { return shared_app; }});
}

int main(int argc, char** argv, service single_service) {
  return understudy::main(
      argc, argv,
      single_service_app([single_service = std::move(single_service)] { return single_service; }));
}

}  // namespace understudy
