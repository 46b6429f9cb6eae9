#include "actors/node/admin/admin_api.hpp"
#include "apps/cli/commands/commands.hpp"
#include "runtime/config/command_line.hpp"

#include <CLI/CLI.hpp>

#include <utility>

namespace understudy {

namespace {

/// What the command line said.
struct cli_options {
  std::string config;
  std::string log_format = "text";
  std::string log_level;
  run_options run;
  status_options status;
  losses_options losses;
  members_options members;
  lead_options lead;
  call_options call;
  std::vector<std::string> call_args;
};

config_schema config_language_of(const app& application) {
  config_schema language;
  for (const auto& service : application.services) {
    language.services.push_back(service.name());
    if (const auto* request = service.first_unroutable())
      language.unpartitionable[service.name()] = request->request.getShortDisplayName().cStr();
  }
  for (const auto& frontend : application.frontends) {
    language.frontend_keys.push_back(frontend.config_key);
    if (frontend.is_public) language.public_frontend_keys.push_back(frontend.config_key);
  }
  for (const auto& singleton : application.singletons)
    language.singletons.push_back(singleton.name);
  language.tables = application.config_tables;
  language.read_tables = application.read_config;
  return language;
}

CLI::App* add_command(CLI::App& parser, cli_options& cli, const char* name, const char* text) {
  auto* command = parser.add_subcommand(name, text);
  command
      ->add_option("-c,--config", cli.config,
                   "The cluster's configuration file; without it the one in UNDERSTUDY_CONFIG")
      ->capture_default_str();
  return command;
}

void add_log_options(CLI::App* command, cli_options& cli, const char* default_level) {
  command->add_option("--log-format", cli.log_format, "text, or json: one object a line")
      ->check(CLI::IsMember({"text", "json"}))
      ->capture_default_str();
  command
      ->add_option("--log-level", cli.log_level,
                   "What to log: debug, info, warning, error; or event: only the cluster's events")
      ->check(CLI::IsMember({"debug", "info", "warning", "error", "event"}))
      ->default_str(default_level);
}

logging_options logging_options_of(const cli_options& cli, severity fallback) {
  return {cli.log_format == "json", severity_of(cli.log_level).value_or(fallback)};
}

// "TYPE JSON" or "SERVICE TYPE JSON".
void parse_call_args(cli_options& cli) {
  auto& args = cli.call_args;
  if (args.size() == 3) {
    cli.call.service = args.front();
    args.erase(args.begin());
  }
  cli.call.type = args[0];
  cli.call.json = args[1];
}

std::string call_help_text(const app& application) {
  std::string text = "Requests of this program:\n";
  for (const auto& service : callable_services(application))
    for (const auto& request : service.requests())
      text += "  " + service.name() + " " + request.request.getShortDisplayName().cStr() + "\n";
  return text;
}

std::string help_footer(const app& application) {
  const auto& name = application.name;
  return "Start here:\n"
         "  " +
         name + " cluster --config " + name +
         ".toml      a process per node, on this machine\n"
         "  " +
         name + " status --config " + name +
         ".toml       who leads, who is behind\n"
         "On several machines, with the same file on each:\n"
         "  " +
         name + " run --config " + name +
         ".toml --node a\n"
         "Without --config the file is " +
         name +
         ".toml in the working directory, or what\n"
         "UNDERSTUDY_CONFIG names. '" +
         name +
         " COMMAND --help' tells more.\n"
         "Exit codes: 0 well, 1 failed at run time, 2 wrong usage or configuration.";
}

void add_losses_command(CLI::App& parser, cli_options& cli) {
  auto& losses = cli.losses;
  auto* command = add_command(parser, cli, "losses",
                              "List what was lost, by the loss journals of data directories");
  command->add_option("--data", losses.data_directories, "A node's data directory")->required();
  command->add_flag("--json", losses.json, "As JSON, with the requests");
  auto* replay = command->add_flag("--replay", losses.replay,
                                   "Submit the lost requests that were acknowledged again");
  command
      ->add_flag("--copies", losses.include_copies,
                 "Replay also what another node executed, whose own journal is gone")
      ->needs(replay);
  command
      ->add_option("--entry", losses.entries, "Replay only this one, EPOCH/ENTRY as it is listed")
      ->needs(replay);
  command
      ->add_flag("--uncertain", losses.include_uncertain,
                 "Replay also requests that may have been executed again")
      ->needs(replay);
  command
      ->add_flag("--overwrite", losses.overwrite,
                 "Replay also requests whose records were written since")
      ->needs(replay);
  command->footer(
      "A replayed request is executed on the records as they are now. With --overwrite a SET or "
      "DEL\n"
      "undoes what was written there since, and an addition adds to it.\n"
      "Exit code 0, or 1 when something was left out or could not be replayed.");
}

void add_members_command(CLI::App& parser, cli_options& cli) {
  auto& members = cli.members;
  auto* command = add_command(parser, cli, "members",
                              "List, add, promote or remove members of a replicated service");
  command->add_option("ACTION", members.action, "list, add, promote or remove")
      ->check(CLI::IsMember({"list", "add", "promote", "remove"}))
      ->capture_default_str();
  command->add_option("-n,--node", members.node, "The node to add, promote or remove");
  command->add_option("--address", members.address,
                      "Where the others reach the node that is added, HOST:PORT (default: as the "
                      "configuration file says)");
  command->add_flag("--witness", members.witness,
                    "Add it as a witness: it votes and keeps no records");
  command->add_option("--service", members.service, "Default: the only replicated one");
  command->add_option("--partition", members.partition, "Only of this one (default: all)");
  command->footer(
      "A node is added as learner: it gets everything and counts for nothing. Promote it once it\n"
      "has caught up. To replace a machine: add the new one, promote it, remove the old one.\n"
      "Every change may be asked for again. Exit code 0 once it is committed, else 1.");
}

void add_commands(CLI::App& parser, cli_options& cli, const app& application) {
  auto* run = add_command(parser, cli, "run", "Run nodes in this process");
  run->add_option("-n,--node", cli.run.node, "Only this node (default: every node of the file)")
      ->check([](const std::string& name) {  // from a variable that is not set, say
        return name.empty() ? std::string{"the name is empty"} : std::string{};
      });
  run->add_option("--ready-fd", cli.run.ready_fd)->group("");
  add_log_options(run, cli, "info");

  auto* cluster = add_command(parser, cli, "cluster",
                              "Run a process per node on this machine; restart those that die");
  add_log_options(cluster, cli, "warning");

  auto* status = add_command(parser, cli, "status", "Ask every node what it does");
  status->add_flag("--json", cli.status.json, "As JSON");
  status->add_flag("--partitions", cli.status.partitions, "A line for each partition");
  status->footer("Exit code 0 when somebody executes the requests of every service, else 1.");

  add_losses_command(parser, cli);
  add_members_command(parser, cli);

  auto* lead =
      add_command(parser, cli, "lead", "Have another node lead, without an election timeout");
  lead->add_option("-n,--node", cli.lead.node, "The node that is to lead")->required();
  lead->add_option("-s,--service", cli.lead.service, "Of this service (default: the only one)");
  lead->add_option("--partition", cli.lead.partition, "Only this one (default: all)");
  lead->footer(
      "The leader sends it what it lacks, refuses new requests meanwhile (their clients ask "
      "again)\n"
      "and lets it stand. Refused for a node that is not heard or not caught up. When it does not\n"
      "take over within an election timeout, the leader goes on.\n"
      "Exit code 0 when the node leads.");

  auto* call =
      add_command(parser, cli, "call", "Send one request, given as JSON, and print the reply");
  call->add_option("-n,--node", cli.call.node,
                   "Ask this node (default: the first that is reached)");
  call->add_option("--acknowledge", cli.call.acknowledge,
                   "When it is answered: async, quorum or all (default: as the service says)")
      ->check(CLI::IsMember({"async", "quorum", "all"}));
  call->add_option("--reads", cli.call.reads,
                   "A request that only reads may be answered by the node that is asked, if it is "
                   "known not to be older than this (50ms, 2s), or however old it is (local); "
                   "default: linearizable");
  call->add_option("REQUEST", cli.call_args, "[SERVICE] TYPE JSON")->required()->expected(2, 3);
  call->footer(call_help_text(application));
}

int dispatch(const CLI::App& parser, cli_options& cli, const app& application,
             const app_factory& make_app) {
  const bool losses = parser.got_subcommand("losses");
  if (losses && !cli.losses.replay) return list_losses(application, cli.losses);
  auto config = load_config(cli.config, config_language_of(application));
  if (!config) return usage_error(config.error().text);
  if (losses) return replay_losses(application, *config, cli.losses);
  if (parser.got_subcommand("run")) {
    cli.run.log = logging_options_of(cli, severity::info);
    return run_nodes(make_app, *config, cli.run);
  }
  if (parser.got_subcommand("cluster"))
    return run_cluster(*config, logging_options_of(cli, severity::warning));
  if (parser.got_subcommand("status")) return show_status(*config, cli.status);
  if (parser.got_subcommand("members")) return run_members_command(*config, cli.members);
  if (parser.got_subcommand("lead")) return transfer_leadership(*config, cli.lead);
  parse_call_args(cli);
  return call_service(application, *config, cli.call);
}

}  // namespace

app_factory single_service_app(std::function<service()> make_service) {
  return [make_service = std::move(make_service)] {
    auto service = make_service();
    auto name = service.name();
    return app{std::move(name), {std::move(service)}, {}};
  };
}

int main(int argc, char** argv, const app_factory& make_app) {
  reserve_standard_descriptors();
  const auto application = make_app();
  cli_options cli;
  // Not left to CLI11: that sets it after the command line, for the subcommands that were not
  // called.
  cli.config = default_config_file(application.name);
  CLI::App parser{application.name + ": " + application.description + " (understudy " +
                  std::string{version()} + ")"};
  parser.name(application.name);
  parser.footer(help_footer(application));
  parser.set_version_flag("--version", std::string{version()});
  parser.require_subcommand(1);
  add_commands(parser, cli, application);
  try {
    parser.parse(argc, argv);
  } catch (const CLI::ParseError& e) {
    return parser.exit(e) == 0 ? exit_ok : exit_usage;
  }
  try {
    validate_services(application);
    return dispatch(parser, cli, application, make_app);
  } catch (const std::exception& e) {
    return report_failure(application.name + ": " + e.what());
  }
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
