#include "actors/http/openapi.hpp"
#include "actors/http/settings_api.hpp"
#include "actors/node/entity_setup.hpp"
#include "actors/node/program.hpp"
#include "apps/cli/command_parser.hpp"
#include "apps/cli/commands/backup_commands.hpp"
#include "apps/cli/commands/commands.hpp"
#include "apps/cli/commands/discovery.hpp"
#include "apps/cli/commands/join_command.hpp"
#include "apps/cli/commands/node_configuration.hpp"
#include "apps/cli/commands/settings_command.hpp"
#include "apps/cli/launcher/descriptors.hpp"
#include "apps/cli/launcher/node_processes.hpp"
#include "apps/cli/server_screen.hpp"
#include "runtime/config/program_state.hpp"
#include "runtime/live/output/line_output.hpp"
#include "runtime/net/http/client_credentials.hpp"

#include <algorithm>
#include <cstring>
#include <unistd.h>
#include <utility>

namespace understudy {

namespace {

/// The parsed command-line options of all subcommands.
struct cli_options {
  run_options run;
  join_options join;
  std::vector<std::string> arguments;  ///< The whole command line.
  token_options token;
  status_options status;
  losses_options losses;
  nodes_options nodes;
  recover_options recover;
  certs_options certs;
  users_options users;
  settings_options settings;
  std::string data;  ///< The data directory of a stopped node, for `settings` and `users`.
  lead_options lead;
  dead_letters_options dead_letters;
  entities_options entities;
  backup_command_options backup;
  restore_command_options restore;
  call_options call;
  std::vector<std::string> call_args;
  std::string admin;  ///< The admin address of a node, which replaces the nodes of the file.
};

std::string call_help_text(const app& application) {
  std::string text = "Requests of this program:\n";
  for (const auto& service : callable_services(application)) {
    for (const auto& request : service.requests())
      if (!request.is_internal)
        text += "  " + service.name() + " " + request.request.getShortDisplayName().cStr() + "\n";
    for (const auto& receiver : service.receivers()) {
      const auto address = "  " + service.name() + " " + receiver.name + " KEY";
      if (receiver.public_state) text += address + "   (prints the state)\n";
      for (const auto& handler : receiver.handlers)
        if (handler.is_public) text += address + " " + handler.name() + "\n";
    }
  }
  return text;
}

std::string help_examples(const std::string& name) {
  return "Start here:\n  " + name + " cluster --config " + name +
         ".toml      run one process per node on this machine\n  " + name + " status --config " +
         name +
         ".toml       show leaders and replication lag\n"
         "On several machines, with the same file on each:\n  " +
         name + " run --config " + name + ".toml --node a\n";
}

/// Adds `--join` and the settings of a node without a configuration file to the command `run`.
void add_join_options(CLI::App* run, join_options& options, const app& application) {
  auto* join = run->add_option("--join", options.seeds,
                               "Join the cluster of these nodes, HOST:PORT[,HOST:PORT...]")
                   ->delimiter(',');
  const auto for_join = [join](CLI::Option* option) { option->needs(join)->group("With --join"); };
  const auto add_key = [&](const std::string& key, const std::string& text) {
    auto name = "--" + key;
    std::ranges::replace(name, '_', '-');
    for_join(run->add_option_function<std::string>(
        name, [&options, key](const std::string& value) { options.node_keys[key] = value; }, text));
  };
  add_key("address", "The address at which the other nodes reach this node, HOST:PORT");
  add_key("data", "The data directory");
  add_key("admin", "The address of the HTTP API, HOST:PORT");
  for (const auto& each : application.frontends)
    add_key(each.config_key, "The address of this frontend, HOST:PORT");
  add_key("listen", "The local address for the other nodes, if it differs from --address");
  add_key("zone", "The node's failure domain, such as a rack");
  add_key("host", "The name of a machine that several nodes share");
  add_key("weight", "The node's relative share of the replicas (default: 1)");
  add_key("priority", "The node's preference in elections, 0 to 100 (default: 1)");
  add_key("memory_max", "The node's memory limit, such as 2GiB");
  add_key("interface", "The network interface for virtual addresses");
  add_key("audit_file", "The file for the audit lines (default: the standard output)");
  add_key("tls", "The directory of the node's certificate (default with a token: DATA/tls)");
  for_join(run->add_option("--token-file", options.token_file,
                           "The file with the join token (default: $UNDERSTUDY_JOIN_TOKEN)"));
  for_join(run->add_option("--cluster", options.cluster, "Join only a cluster of this name"));
  for_join(
      run->add_flag("--replace", options.replaces, "Take the name of a node whose data is lost"));
  for_join(run->add_flag("--witness", options.is_witness,
                         "Join as a witness, which votes but stores no records")
               ->excludes("--processes"));
  for_join(run->add_option("--join-timeout", options.timeout_seconds,
                           "How many seconds to wait for the cluster")
               ->check(CLI::Range(0, 86'400))
               ->capture_default_str());
}

/// Adds `--processes` to the command `run`.
void add_process_options(CLI::App* run, run_options& options) {
  run->add_option("--processes", options.processes,
                  "Run the node and N - 1 further nodes, to use N cores of this machine")
      ->check(CLI::Range(1, 64))
      ->needs("--node");
  run->add_option("--process", options.process)->group("");
}

/// Joins a cluster if necessary, and runs the node with the cluster's settings.
int run_joined_node(const command_parser& parser, cli_options& cli, const app& application,
                    const app_factory& make_app) {
  auto config = join_cluster(cli.run.node, cli.join, node_language_of(application, cli.run));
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
  const auto schema = config_language_of(application);
  cli.run.log = parser.logging(severity::info);
  if (cli.join.seeds.empty()) {
    cli.join.file = parser.config_file();
    auto file = configure_from_file(cli.join.file, schema, local_nodes{cli.run.node}, false);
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

void add_losses_command(command_parser& parser, cli_options& cli) {
  auto& losses = cli.losses;
  auto* command = parser.add_command(
      "losses", "List or replay the lost writes in the loss journals of data directories");
  command->add_option("--data", losses.data_directories, "A node's data directory")->required();
  command->add_flag("--json", losses.json, "Print JSON, including the requests");
  auto* replay = command->add_flag("--replay", losses.replay,
                                   "Resubmit the lost writes that were acknowledged");
  const auto add_replay_flag = [&](const char* name, bool& value, const char* text) {
    command->add_flag(name, value, text)->needs(replay);
  };
  add_replay_flag(
      "--copies", losses.include_copies,
      "Also replay writes that another node executed (use if that node's journal is lost)");
  command
      ->add_option("--entry", losses.entries,
                   "Replay only this entry, given as EPOCH/ENTRY from the listing")
      ->needs(replay);
  add_replay_flag("--uncertain", losses.include_uncertain,
                  "Also replay requests that may already have been executed again");
  add_replay_flag("--overwrite", losses.overwrite,
                  "Also replay requests whose records were modified after the loss");
  command->footer(
      "A replayed request is executed on the current records. With --overwrite a SET or "
      "DEL\n"
      "overwrites newer writes, and an increment is added to the current value.\n"
      "The exit code is 1 if a request was skipped or could not be replayed, otherwise 0.");
}

void add_nodes_command(command_parser& parser, nodes_options& options, token_options& token) {
  auto* command = parser.add_command(
      "nodes", "List the nodes and moves, drain or remove a node, or manage join tokens");
  command
      ->add_option("ACTION", options.action,
                   "list, drain, undrain, remove, revoke, pause, resume, cancel or token")
      ->check(CLI::IsMember(
          {"list", "drain", "undrain", "remove", "revoke", "pause", "resume", "cancel", "token"}))
      ->capture_default_str();
  command->add_option("NAME", options.name, "The node to drain, undrain, remove or revoke");
  command->add_flag("--json", options.json, "Print the list as JSON");
  command->add_flag("--no-wait", options.no_wait, "Do not wait until the replicas have moved");
  command->add_option(
      "--authority", token.authority,
      "token: first give the cluster an intermediate authority from this directory");
  command->add_option("--uses", token.uses, "token: the number of nodes to admit")
      ->check(CLI::Range(1, 256))
      ->capture_default_str();
  command->add_option("--host", token.hosts, "token: a further host for their certificates")
      ->allow_extra_args(false);
  auto* list = command->add_flag("--list", token.lists, "token: list the valid tokens");
  auto* all = command->add_flag("--revoke-all", token.revokes_all, "token: revoke all tokens")
                  ->excludes(list);
  command->add_option("--revoke", token.revoked_id, "token: revoke the token with this id")
      ->check([](const std::string& id) {
        return id.size() == 12 && id.find_first_not_of("0123456789abcdef") == id.npos
                   ? ""
                   : "pass an id from `nodes token --list`";
      })
      ->excludes(list, all);
  command->add_option("--replace", token.replaces, "token: allow only replacing this node");
  command->add_option("--valid-seconds", token.valid_seconds, "token: the lifetime")
      ->check(CLI::Range(1, 366 * 86'400))
      ->capture_default_str();
  command->footer(
      "drain moves all replicas off a node, and undrain makes the node usable again. remove "
      "drains\n"
      "a node, even a dead node, and then takes the node out of the cluster. Every action is safe\n"
      "to repeat. To add a node, use run --join. pause stops all moves until resume, and cancel\n"
      "also gives up the copies in progress.");
}

void add_settings_commands(command_parser& parser, cli_options& cli) {
  auto* command = parser.add_command("settings", "Show or change the cluster's shared settings");
  command->add_option("ACTION", cli.settings.action, "show or apply")
      ->check(CLI::IsMember({"show", "apply"}))
      ->capture_default_str();
  command->add_flag("--dry-run", cli.settings.dry_run,
                    "apply: only print and check the difference");
  command->footer("apply commits the tables of the configuration file, apart from [[node]].");
  parser.add_users_command(cli.users);
  for (const auto* each : {"settings", "users"})
    parser.find_command(each)->add_option("--data", cli.data,
                                          "Repair the stopped node with this data directory");
  parser.find_command("users")->get_option("--data")->excludes("--file");
}

void add_recover_command(command_parser& parser, recover_options& options) {
  auto* command = parser.add_command(
      "recover", "Continue with the surviving nodes after the loss of a majority");
  command->add_option("--lost", options.lost, "The machines that will not return, such as b,c")
      ->delimiter(',');
  command->add_flag("--yes", options.yes, "Do not ask for confirmation");
  command->footer(
      "All other nodes must be running. The command prints what will be lost, and asks. Omit "
      "--lost\n"
      "if the nodes that have lost their disks run again. The command is safe to repeat.");
}

void add_dead_letters_command(command_parser& parser, dead_letters_options& options) {
  auto* command =
      parser.add_command("dead-letters", "List, replay or discard the messages that have failed");
  command->add_option("ACTION", options.action, "list, replay, discard or resume")
      ->check(CLI::IsMember({"list", "replay", "discard", "resume"}))
      ->capture_default_str();
  command->add_option("ID", options.ids, "The dead letters to replay or discard");
  command->add_flag("--all", options.all, "Replay or discard all dead letters");
  command->add_option("--cursor", options.cursor, "Continue a list after the previous page");
  command->add_option("-s,--service", options.service, "The service (default: all with entities)");
  command->add_flag("--json", options.json, "Print JSON, including the messages");
  command->footer(
      "A replay runs the handler on the entity's current state. If the handler fails again, the "
      "dead\n"
      "letter stays. `resume` restarts the periodic tasks that were parked after two crashes.");
}

void add_entities_commands(command_parser& parser, entities_options& options) {
  auto* command = parser.add_command(
      "entities", "List or inspect entities, or send a message to all of a type");
  command->add_option("ACTION", options.action, "list, inspect, send or cancel")
      ->required()
      ->check(CLI::IsMember({"list", "inspect", "send", "cancel"}));
  command->add_option("WORDS", options.words, "[SERVICE] ENTITY, and the arguments of the action");
  command->add_option("--prefix", options.prefix, "list: only the keys with this prefix");
  command->add_option("--stuck", options.stuck,
                      "list: only entities with unfinished work of this age, such as 5m");
  command->add_flag("--all", options.all, "send: confirms that every entity gets the message");
  command->add_option("--rate", options.rate, "send: messages per second")->capture_default_str();
  command->add_option("--id", options.id,
                      "send: names the broadcast, so that a repeated command only follows it");
  command->add_flag("--json", options.json, "list, inspect: print JSON");
  command->footer(
      "  entities list ENTITY\n  entities inspect ENTITY KEY\n"
      "  entities send ENTITY MESSAGE [JSON] --all\n  entities cancel ID\n"
      "The cluster continues a broadcast after a failover, and after the command has ended.");

  command = parser.add_command("pending", "List or park pending messages, timers and effects");
  command->add_option("ACTION", options.action, "list, park or unpark")
      ->check(CLI::IsMember({"list", "park", "unpark"}))
      ->capture_default_str();
  command->add_option("WORDS", options.words, "[SERVICE] RECEIVER [TYPE]");
  command->add_option("--key", options.key,
                      "Only work for this entity, or the effects that it has sent");
  command->add_flag("--discard", options.discard, "park: leave no dead letters");
  command->add_flag("--json", options.json, "list: print JSON, including the messages");
  command->footer(
      "RECEIVER is an entity type or an effect. Without it, list prints the totals and the rules.\n"
      "Parked work becomes a dead letter, or a failed answer if its sender awaits one.");
}

void add_backup_commands(command_parser& parser, cli_options& cli) {
  auto* save = parser.add_command("backup", "Write the data of the running cluster to one file");
  save->add_option("--to", cli.backup.to, "The file to write, or - for the standard output")
      ->required();
  save->add_option("-n,--node", cli.backup.node,
                   "Prefer this node's replicas (default: the first reachable node)");
  save->add_flag("--best-effort", cli.backup.best_effort,
                 "Save the available data even if acknowledged writes may be missing");
  save->footer(
      "The backup holds every write that was acknowledged before the command started. Clients\n"
      "are not paused. An existing file is replaced only by a complete backup.");

  auto* load = parser.add_command("restore", "Load a backup into a running, empty cluster");
  load->add_option("--from", cli.restore.from, "The backup file, or - for the standard input")
      ->required();
  load->add_flag("--verify-only", cli.restore.verify_only,
                 "Check and describe the file, without contacting a cluster");
  load->footer(
      "The cluster may have other nodes and another replication pattern than the backed-up one,\n"
      "but needs the same `partitions`. The cluster rejects requests until the restore has\n"
      "finished. After an interruption, run the command again.");
}

void add_commands(command_parser& parser, cli_options& cli, const app& application) {
  parser.add_run_command("Run nodes in this process", cli.run);
  add_process_options(parser.find_command("run"), cli.run);
  add_join_options(parser.find_command("run"), cli.join, application);

  auto* cluster = parser.add_command(
      "cluster", "Run one process per node on this machine and restart processes that exit");
  parser.add_log_options(cluster, "warning");

  auto* status = parser.add_command("status", "Show the status of every node");
  status->add_flag("--json", cli.status.json, "Print JSON");
  status->add_flag("--partitions", cli.status.partitions, "Print one row per partition");
  status->footer("The exit code is 0 if every service is available, otherwise 1.");

  parser.add_certs_command(cli.certs);
  add_settings_commands(parser, cli);
  add_losses_command(parser, cli);
  add_nodes_command(parser, cli.nodes, cli.token);
  add_recover_command(parser, cli.recover);
  add_dead_letters_command(parser, cli.dead_letters);
  add_entities_commands(parser, cli.entities);
  add_backup_commands(parser, cli);
  parser.add_command("openapi", "Print the OpenAPI document of the services, without a cluster");

  auto* lead = parser.add_command("lead", "Transfer leadership to another node");
  lead->add_option("-n,--node", cli.lead.node, "The node that should become the leader")
      ->required();
  lead->add_option("-s,--service", cli.lead.service, "The service (default: the only service)");
  lead->add_option("--partition", cli.lead.partition, "Only this partition (default: all)");
  lead->footer(
      "The leader sends the target its missing entries, rejects new requests meanwhile (clients "
      "retry)\n"
      "and tells the target to campaign. An unreachable or lagging target is rejected. If the "
      "target\n"
      "does not take over within an election timeout, the current leader resumes.\n"
      "The exit code is 0 if the target is the leader.");

  auto* call = parser.add_command("call", "Send one request, given as JSON, and print the reply");
  call->add_option("-n,--node", cli.call.node,
                   "Send the request to this node (default: the first reachable node)");
  call->add_option("--acknowledge", cli.call.acknowledge,
                   "Acknowledgement policy: async, quorum or all (default: the service's setting)")
      ->check(CLI::IsMember({"async", "quorum", "all"}));
  call->add_option("--reads", cli.call.reads,
                   "Lets the contacted node serve a read-only request, with a maximum staleness "
                   "(such as 50ms or 2s) or with any staleness (local); "
                   "default: linearizable");
  auto* as = call->add_option("--as", cli.call.caller,
                              "Act for this end user, whom an entity sees as the caller");
  call->add_option("--group", cli.call.groups, "A group of the end user")
      ->allow_extra_args(false)
      ->needs(as);
  call->add_option("REQUEST", cli.call_args,
                   "[SERVICE] ENTITY KEY [REQUEST [JSON]], or [SERVICE] TYPE JSON")
      ->required()
      ->expected(2, 5);
  call->footer(call_help_text(application));
  for (const auto* each : {"status", "nodes", "lead", "call", "backup", "restore", "dead-letters",
                           "entities", "pending", "losses", "settings", "users", "recover"})
    parser.find_command(each)->add_option(
        "--admin", cli.admin,
        "The admin address of any node, HOST:PORT. Needs no configuration file");
  for (const auto* each : {"run", "cluster"})
    parser.find_command(each)->add_option(
        "--accept-schema-change", cli.run.accepted_schema_change,
        "Start despite the incompatible change of stored types with this id");
}

/// Runs `run` or `cluster`, which use the data directories of the file's nodes.
int use_local_nodes(const command_parser& parser, cli_options& cli, const app& application,
                    const app_factory& make_app) {
  // A signal must wait for the nodes' own queue while the other nodes are asked for the view.
  if (parser.is_selected("run")) (void)signal_queue{};
  const auto& name = cli.run.node;
  auto config = configure_from_file(parser.config_file(), node_language_of(application, cli.run),
                                    name.empty() ? local_nodes{} : local_nodes{name},
                                    parser.is_selected("run"));
  if (!config) return usage_error(config.error().text);
  validate_entities(application, *config);
  config->accepted_schema_change = cli.run.accepted_schema_change;
  if (parser.is_selected("cluster")) return run_cluster(*config, parser.logging(severity::warning));
  cli.run.log = parser.logging(severity::info);
  return run_nodes(make_app, *config, cli.run);
}

/// Runs `settings` or `users` on the data directory of a stopped node.
int repair_node(const command_parser& parser, const cli_options& cli, const cluster_config& file,
                const config_schema& schema) {
  const bool is_users = parser.is_selected("users");
  const auto store = offline_store(cli.data, is_users ? users_path : settings_path);
  if (!store) return report_failure(store.error().text);
  return is_users ? run_users_command(cli.users, *store)
                  : run_settings_command(cli.settings, file, {}, schema, *store);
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
  if (cli.nodes.action == "token")
    return cli.nodes.name.empty()
               ? run_token_command(config, cli.token)
               : usage_error("nodes token takes no name; omit the name, or use --replace NAME");
  if (cli.token.lists || cli.token.revokes_all || !cli.token.revoked_id.empty())
    return usage_error("--list, --revoke and --revoke-all belong to `nodes token`");
  if (parser.is_selected("users"))
    return run_users_command(cli.users, cluster_store(*found, users_path));
  if (parser.is_selected("settings"))
    return run_settings_command(cli.settings, file, *(*found).view, config_language_of(application),
                                cluster_store(*found, settings_path));
  if (parser.is_selected("nodes")) return run_nodes_command(config, *(*found).view, cli.nodes);
  if (parser.is_selected("recover"))
    return run_recover_command(application, config, config_language_of(application), cli.recover);
  if (parser.is_selected("losses")) return replay_losses(application, config, cli.losses);
  if (parser.is_selected("status")) return show_status(*found, cli.status);
  if (parser.is_selected("backup")) return run_backup_command(config, cli.backup);
  if (parser.is_selected("restore")) return run_restore_command(application, &config, cli.restore);
  if (parser.is_selected("lead")) return transfer_leadership(*found, cli.lead);
  if (parser.is_selected("entities") || parser.is_selected("pending"))
    return run_entities_command(application, config, cli.entities, parser.is_selected("pending"));
  if (parser.is_selected("dead-letters"))
    return run_dead_letters_command(application, config, cli.dead_letters);
  return call_service(application, config, cli.call, cli.call_args);
}

int dispatch(const command_parser& parser, cli_options& cli, const app& application,
             const app_factory& make_app) {
  if (parser.is_selected("openapi"))
    return print_response({200, openapi_document(application.name, application.version,
                                                 callable_services(application))});
  if (parser.is_selected("losses") && !cli.losses.replay)
    return list_losses(application, cli.losses);
  if (cli.restore.verify_only) return run_restore_command(application, nullptr, cli.restore);
  if (parser.names_config_file()) cli.join.file = parser.config_file();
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
  if (!cli.data.empty()) return repair_node(parser, cli, *file, schema);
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
    validate_services(application);
    validate_pages(application);
    program_state initial;
    initial.effect_mask = signal_queue::mask_of_other_threads();
    if (parser.is_selected("run")) program_state::current = &initial;
    const auto reset = kj::defer([] { program_state::current = nullptr; });
    const auto code = dispatch(parser, cli, application, make_app);
    return code == start_again_code ? start_again(argv, initial) : code;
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
