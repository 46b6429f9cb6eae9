#include "apps/cli/command_table.hpp"

#include "actors/node/host/node_configuration.hpp"
#include "actors/node/program.hpp"
#include "runtime/core/config/node_endpoints.hpp"

#include <algorithm>

namespace understudy {

namespace {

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
  const auto language = config_language_of(application);
  for (const auto& key : language.frontend_keys)
    add_key(key, key == http_key
                     ? "The address for the calls and pages of the application, HOST:PORT"
                     : "The address for the clients of this protocol, HOST:PORT");
  add_key("listen", "The local address for the other nodes, if it differs from --address");
  add_key("zone", "The node's failure domain, such as a rack");
  add_key("host", "The name of a machine that several nodes share");
  add_key("weight", "The node's relative share of the replicas (default: 1)");
  add_key("priority", "The node's preference in elections, 1 to 100 (default: 1)");
  add_key("memory_max", "The node's memory limit, such as 2GiB");
  add_key("threads", "The number of threads for CAF actors (default: the cores)");
  add_key("http_threads", "The number of threads that serve --admin (default: by the cores)");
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

void add_losses_command(command_parser& parser, cli_options& cli) {
  auto& losses = cli.losses;
  auto* command = parser.add_command(
      "losses", "List or replay the lost writes in the loss journals of data directories");
  command->add_option("--data", losses.data_directories, "A node's data directory")->required();
  command->add_flag("--json", losses.json, "Print JSON, including the requests");
  auto* replay =
      command
          ->add_flag("--replay", losses.replay, "Resubmit the lost writes that were acknowledged")
          ->excludes("--json");
  const auto add_replay_flag = [&](const char* name, bool& value, const char* text) {
    command->add_flag(name, value, text)->needs(replay);
  };
  add_replay_flag(
      "--copies", losses.include_copies,
      "Also replay writes that another node executed (use if that node's journal is lost)");
  command
      ->add_option(
          "--entry", losses.entries,
          "Replay only this entry, given as [SERVICE[/PARTITION]:]EPOCH/ENTRY from the listing")
      ->needs(replay);
  add_replay_flag("--uncertain", losses.include_uncertain,
                  "Also replay requests that may already have been executed again");
  add_replay_flag("--overwrite", losses.overwrite,
                  "Also replay requests whose records may have been modified after the loss");
  command->footer(
      "A replayed request is executed on the current records. With --overwrite a SET or "
      "DEL\n"
      "overwrites newer writes, and an increment is added to the current value.\n"
      "The exit code is 1 if a request was skipped or could not be replayed, otherwise 0.");
}

/// Makes `action` refuse its command line with `problem`, unless `holds` returns true.
void require(CLI::App* action, const char* problem, std::function<bool()> holds) {
  action->final_callback([problem, holds = std::move(holds)] {
    if (!holds()) throw CLI::ValidationError{problem};
  });
}

void add_token_options(CLI::App* action, token_options& token) {
  std::vector earlier{
      action->add_option("--authority", token.authority,
                         "First give the cluster an intermediate authority from this directory"),
      action->add_option("--uses", token.uses, "The number of nodes to admit")
          ->check(CLI::Range(1, 256))
          ->capture_default_str(),
      action->add_option("--host", token.hosts, "A further host for their certificates")
          ->allow_extra_args(false),
      action->add_option("--replace", token.replaces, "Allow only replacing this node"),
      action->add_option("--valid-seconds", token.valid_seconds, "The lifetime")
          ->check(CLI::Range(1, 366 * 86'400))
          ->capture_default_str()};
  const auto check_id = [](const std::string& id) {
    return id.size() == 12 && id.find_first_not_of("0123456789abcdef") == id.npos
               ? ""
               : "pass an id from `nodes token --list`";
  };
  for (auto* alone :
       {action->add_flag("--list", token.lists, "List the valid tokens"),
        action->add_flag("--revoke-all", token.revokes_all, "Revoke all tokens"),
        action->add_option("--revoke", token.revoked_id, "Revoke the token with this id")
            ->check(check_id)}) {
    for (auto* other : earlier) alone->excludes(other);
    earlier.push_back(alone);
  }
  require(action, "--replace admits one node; omit --uses",
          [&token] { return token.replaces.empty() || token.uses == 1; });
}

void add_nodes_command(command_parser& parser, nodes_options& options, token_options& token) {
  auto* command = parser.add_command_with_actions(
      "nodes", "List the nodes and moves, drain or remove a node, or manage join tokens",
      options.action);
  parser.add_action(command, "list", "List the nodes and the moves")
      ->add_flag("--json", options.json, "Print JSON");
  auto* drain = parser.add_action(command, "drain", "Move all replicas off a node");
  auto* undrain = parser.add_action(command, "undrain", "Use a drained node again");
  auto* remove = parser.add_action(command, "remove",
                                   "Drain a node, even a dead one, and take it out of the cluster");
  auto* revoke = parser.add_action(command, "revoke", "Revoke the keys of a node at once");
  for (auto* each : {drain, undrain, remove, revoke})
    each->add_option("NAME", options.name, "The name of the node")->required();
  for (auto* each : {drain, remove})
    each->add_flag("--no-wait", options.no_wait, "Do not wait until the replicas have moved");
  parser.add_action(command, "pause", "Stop all moves until `nodes resume`");
  parser.add_action(command, "resume", "Continue the moves");
  parser.add_action(command, "cancel", "Like pause, and also give up the copies in progress");
  add_token_options(parser.add_action(command, "token", "Create, list or revoke join tokens"),
                    token);
  command->footer("Every action is safe to repeat. To add a node, use run --join.");
}

void add_settings_command(command_parser& parser, settings_options& options) {
  auto* command = parser.add_command_with_actions(
      "settings", "Show or change the cluster's shared settings", options.action);
  parser.add_action(command, "show", "Print the shared settings");
  parser
      .add_action(command, "apply",
                  "Commit the tables of the configuration file, apart from [[node]]")
      ->add_flag("--dry-run", options.dry_run, "Only print and check the difference");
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
  auto* command = parser.add_command_with_actions(
      "dead-letters", "List, replay or discard the messages that have failed", options.action);
  auto* list = parser.add_action(command, "list", "List the dead letters");
  list->add_option("--cursor", options.cursor, "Continue after the previous page");
  list->add_flag("--json", options.json, "Print JSON, including the messages");
  auto* replay =
      parser.add_action(command, "replay", "Run the handler again, on the entity's current state");
  replay->footer("If the handler fails again, the dead letter stays.");
  auto* discard = parser.add_action(command, "discard", "Delete dead letters");
  for (auto* each : {replay, discard}) {
    each->add_option("ID", options.ids, "The ids from `dead-letters list`");
    each->add_flag("--all", options.all, "Select all dead letters");
    require(each, "name the dead letters: either ID..., or --all",
            [&options] { return options.ids.empty() == options.all; });
  }
  for (auto* each : {list, replay, discard})
    each->add_option("-s,--service", options.service, "The service (default: all with entities)");
  parser.add_action(command, "resume",
                    "Resume the requests and periodic tasks that were parked after crashes");
}

void add_entities_command(command_parser& parser, entities_options& options) {
  auto* command = parser.add_command_with_actions(
      "entities", "List, inspect or fail entities, or send them a message", options.action);
  auto* list = parser.add_action(command, "list", "List the keys of an entity type");
  parser.add_words(list, options.words, "[SERVICE] ENTITY", 1, 2);
  list->add_option("--prefix", options.prefix, "Only the keys with this prefix");
  auto* stuck =
      list->add_option("--stuck", options.stuck,
                       "Only entities with pending work or a step of this age, such as 5m");
  auto* unfinished =
      list->add_flag("--unfinished", options.unfinished, "Only unfinished flows")->excludes(stuck);
  auto* step = list->add_option("--step", options.step, "Only flows that are at this step")
                   ->excludes(stuck, unfinished);
  list->add_option("--needs-step", options.needed_step,
                   "Only flows that could not continue without this step in the plan")
      ->excludes(stuck, unfinished, step);
  auto* inspect =
      parser.add_action(command, "inspect", "Show the state, steps and pending work of an entity");
  parser.add_words(inspect, options.words, "[SERVICE] ENTITY KEY", 2, 3);
  for (auto* each : {list, inspect}) each->add_flag("--json", options.json, "Print JSON");

  auto* fail = parser.add_action(command, "fail",
                                 "Fail the running step of an entity, and end its open requests");
  parser.add_words(fail, options.words, "[SERVICE] ENTITY KEY", 2, 3);
  fail->add_option("--reason", options.reason, "The reason, which the flow and its client see")
      ->required();
  fail->add_flag("--abandon", options.abandon,
                 "Give up a final step, or the undo that the flow waits for");
  fail->footer(
      "The undos run in the background. Without --abandon, a child flow refuses once its final "
      "step has started. Each use of --abandon can give up further steps, also in each child flow. "
      "Giving up a final step also gives up all earlier steps. `dead-letters` lists the abandoned "
      "flows.");

  auto* send =
      parser.add_action(command, "send", "Send a message to one, some or all entities of a type");
  parser.add_words(send, options.words, "[SERVICE] ENTITY MESSAGE [JSON]", 2, 4);
  auto* key =
      send->add_option("--key", options.key, "To this entity, even if it does not exist yet");
  auto* prefix = send->add_option("--prefix", options.prefix,
                                  "To the existing entities whose keys have this prefix");
  auto* all = send->add_flag("--all")->description("To all existing entities");
  require(send, "select the receivers with exactly one of --key, --prefix and --all",
          [key, prefix, all] { return key->count() + prefix->count() + all->count() == 1; });
  send->add_option("--rate", options.rate, "Messages per second")
      ->check(CLI::Range(1, 1'000'000))
      ->capture_default_str()
      ->excludes(key);
  send->add_option("--id", options.id,
                   "A repeated command with the same id and receivers sends nothing again");
  send->footer("The cluster continues after a failover, and after the command has ended.");
  parser.add_action(command, "cancel", "End a broadcast of `entities send`")
      ->add_option("ID", options.id, "The id of the broadcast")
      ->required();
}

void add_pending_command(command_parser& parser, entities_options& options) {
  auto* command = parser.add_command_with_actions(
      "pending", "List, park or retry pending messages, timers and effects", options.action);
  auto* list = parser.add_action(command, "list",
                                 "List the work of a receiver, or the totals and the rules");
  list->add_flag("--json", options.json, "Print JSON, including the messages");
  auto* park = parser.add_action(command, "park", "End the matching work, until `pending unpark`");
  park->add_flag("--discard", options.discard, "Leave no dead letters");
  park->footer("Parked work becomes a dead letter, or a failed answer if its sender awaits one.");
  auto* unpark = parser.add_action(command, "unpark", "Remove a rule of `pending park`");
  auto* retry =
      parser.add_action(command, "retry", "Make the next attempt of failed effects due now");
  for (auto* each : {list, park, unpark, retry}) {
    parser.add_words(
        each, options.words,
        each == retry ? "[SERVICE] EFFECT [TYPE]"
                      : "[SERVICE] RECEIVER [TYPE], where RECEIVER is an entity type or an effect",
        each == list ? 0 : 1, 3);
    each->add_option("--key", options.key,
                     "Only work for this entity, or the effects that it has sent")
        ->needs("WORDS");
  }
}

/// Adds the options that select what a command acts on: a running node, or a stopped node.
void add_target_options(command_parser& parser, cli_options& cli) {
  for (const auto* command :
       {"status", "nodes", "lead", "call", "backup", "restore", "dead-letters", "entities",
        "pending", "losses", "settings", "users", "recover", "init"})
    for (auto* action : parser.actions_of(command))
      action->add_option("--admin", cli.admin,
                         "The admin address of any node, HOST:PORT. Needs no configuration file");
  for (const auto* command : {"settings", "users"})
    for (auto* action : parser.actions_of(command))
      action->add_option("--data", cli.data, "Use the stopped node with this data directory")
          ->excludes("--admin");
  for (auto* action : parser.actions_of("users"))
    action->get_option("--file")->excludes("--admin", "--data");
  parser.find_command("restore")->get_option("--admin")->excludes("--verify-only");
  parser.find_command("losses")->get_option("--admin")->needs("--replay");
}

void add_backup_commands(command_parser& parser, cli_options& cli) {
  auto* save = parser.add_command("backup", "Write the data of the running cluster to one file");
  save->add_option("--to", cli.backup.to, "The file to write, or - for the standard output");
  save->add_option("-n,--node", cli.backup.node,
                   "Prefer this node's replicas (default: the first reachable node)");
  save->add_flag("--best-effort", cli.backup.best_effort,
                 "Save the available data even if acknowledged writes may be missing");
  save->add_flag("--freeze", cli.backup.freeze,
                 "First stop all requests, timers and effects, in order to move to a new cluster")
      ->excludes("--best-effort");
  save->add_flag("--unfreeze", cli.backup.unfreeze, "Let a frozen cluster continue; take no backup")
      ->excludes("--to", "--node", "--best-effort", "--freeze");
  require(save, "--to is required",
          [&options = cli.backup] { return options.unfreeze || !options.to.empty(); });
  save->footer(
      "The backup holds every write that was acknowledged before the command started. Without\n"
      "--freeze, clients are not paused. An existing file is replaced only by a complete backup.");

  auto* load = parser.add_command("restore", "Load a backup into a running, empty cluster");
  load->add_option("--from", cli.restore.from, "The backup file, or - for the standard input")
      ->required();
  load->add_flag("--verify-only", cli.restore.verify_only,
                 "Check and describe the file, without contacting a cluster");
  load->add_option("--accept-schema-change", cli.restore.accepted_schema_change,
                   "Restore despite the incompatible change of stored types with this id");
  load->footer(
      "The cluster may have other nodes and another replication pattern than the backed-up one,\n"
      "and the same `partitions` or a multiple. The cluster rejects requests until the restore\n"
      "has finished. After an interruption, run the command again.");
}

}  // namespace

void add_commands(command_parser& parser, cli_options& cli, const app& application) {
  parser.add_run_command("Run nodes in this process", cli.run);
  add_process_options(parser.find_command("run"), cli.run);
  add_join_options(parser.find_command("run"), cli.join, application);
  parser.find_command("run")->add_flag("--apply-settings", cli.applies_settings,
                                       "Commit the file's shared settings if they have changed");

  auto* cluster = parser.add_command(
      "cluster", "Run one process per node on this machine and restart processes that exit");
  parser.add_log_options(cluster, "warning");

  parser.add_command("init", "Create the cluster, once all nodes of the file run and are empty")
      ->footer("The command is safe to repeat. The exit code is 0 if the cluster exists.");

  auto* status = parser.add_command("status", "Show the status of every node");
  status->add_flag("--json", cli.status.json, "Print JSON");
  status->add_flag("--partitions", cli.status.partitions, "Print one row per partition");
  status->footer("The exit code is 0 if every service is available, otherwise 1.");

  parser.add_certs_command(cli.certs);
  add_settings_command(parser, cli.settings);
  parser.add_users_command(cli.users);
  add_losses_command(parser, cli);
  add_nodes_command(parser, cli.nodes, cli.token);
  add_recover_command(parser, cli.recover);
  add_dead_letters_command(parser, cli.dead_letters);
  add_entities_command(parser, cli.entities);
  add_pending_command(parser, cli.pending);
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
                   "How current the reads are: linearizable, quorum, all, local, or a maximum "
                   "staleness such as 50ms (default: the service's setting)");
  auto* as = call->add_option("--as", cli.call.caller,
                              "Act for this end user, whom an entity sees as the caller");
  call->add_option("--group", cli.call.groups, "A group of the end user")
      ->allow_extra_args(false)
      ->needs(as);
  parser.add_words(call, cli.call_args,
                   "[SERVICE] ENTITY KEY [REQUEST [JSON]], or [SERVICE] TYPE JSON", 2, 5);
  call->footer(call_help_text(application));
  add_target_options(parser, cli);
  for (const auto* each : {"run", "cluster"})
    parser.find_command(each)->add_option(
        "--accept-schema-change", cli.run.accepted_schema_change,
        "Start despite the incompatible change of stored types with this id");
}

}  // namespace understudy
