// The subcommands `run` and `cluster`, which run nodes on this machine.
#include "actors/node/entity_setup.hpp"
#include "actors/node/host/descriptors.hpp"
#include "actors/node/host/join_procedure.hpp"
#include "actors/node/host/node_configuration.hpp"
#include "actors/node/program.hpp"
#include "apps/cli/command_table.hpp"
#include "apps/cli/commands/cluster_target.hpp"
#include "apps/cli/launcher/launcher.hpp"
#include "apps/cli/launcher/node_processes.hpp"
#include "apps/cli/launcher/process_owner.hpp"
#include "runtime/config_file/setting_table.hpp"
#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/core/config/program_state.hpp"
#include "runtime/core/transport/quiet_thread.hpp"
#include "runtime/live/output/line_output.hpp"
#include "runtime/live/posix/stack_trace.hpp"

#include <algorithm>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <unistd.h>

namespace understudy {

namespace {

/// Returns the keys of `[[node]]` that `run --join` takes as options, in the order of `--help`.
std::vector<node_key> keys_with_options() {
  std::vector<node_key> keys;
  for (const auto& key : node_keys())
    if (key.help_position > 0) keys.push_back(key);
  std::ranges::stable_sort(keys, {}, &node_key::help_position);
  return keys;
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
  const auto language = config_language_of(application);
  for (const auto& key : keys_with_options()) {
    add_key(key.name, key.help);
    // The program's own addresses follow the admin address.
    if (key.name != "admin") continue;
    for (const auto& frontend : language.frontend_keys)
      add_key(frontend, frontend == http_key
                            ? "The address for the calls and pages of the application, HOST:PORT"
                            : "The address for the clients of this protocol, HOST:PORT");
  }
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

void add_schema_change_option(CLI::App* command, run_options& options) {
  command->add_option("--accept-schema-change", options.accepted_schema_change,
                      "Start despite the incompatible change of stored types with this id");
}

/// Blocks the signals of the process, so that they wait for the queue that the nodes open later.
void hold_signals() {
  (void)signal_queue{};
}

/// Replaces the process with a new start of the program. Returns only after an error.
int start_again(char** argv, program_state initial) {
  line_output::shared({})->flush();
  std::error_code ignored;
  std::vector<char*> environment;
  for (auto& each : initial.environment) environment.push_back(each.data());
  environment.push_back(nullptr);
  if (std::filesystem::current_path(ignored) == initial.directory ||
      ::chdir(initial.directory.c_str()) == 0) {
    // The path gives the process its usual name. If an upgrade has replaced the file, the path ends
    // in " (deleted)", and only the link itself still leads to the program.
    constexpr const char* link = "/proc/self/exe";
    ::execve(std::filesystem::read_symlink(link, ignored).c_str(), argv, environment.data());
    ::execve(link, argv, environment.data());
  }
  return report_failure(std::string{"cannot start again: "} + std::strerror(errno) +
                        "; restart the node");
}

class run_subcommand {
 public:
  /// Adds the command to the parser, which stores the options in this object.
  explicit run_subcommand(const cli_context& context) : context_(context) {
    context.parser.add_run_command("Run nodes in this process", options_);
    auto* command = context.parser.find_command("run");
    add_process_options(command, options_);
    add_join_options(command, join_, context.application);
    command->add_flag("--apply-settings", options_.applies_settings,
                      "Run and then commit the file's shared settings if they have changed");
    add_schema_change_option(command, options_);
  }

  int run() {
    // A node that starts again for a changed setting must find the process as it was at first.
    program_state initial;
    initial.effect_mask = signal_queue::mask_of_other_threads();
    program_state::current = &initial;
    const auto reset = kj::defer([] { program_state::current = nullptr; });

    const auto code = run_until_stopped();
    return code == start_again_code ? start_again(context_.arguments.data(), initial) : code;
  }

 private:
  int run_until_stopped() {
    const auto& parser = context_.parser;
    options_.log = parser.logging(severity::info);
    if (parser.names_config_file()) join_.file = parser.config_file();
    if (options_.applies_settings && !join_.seeds.empty() && join_.file.empty())
      return usage_error("--apply-settings needs a file; pass --config");

    node_start start{context_.application, options_, hash_of_build()};
    std::optional<std::string> error;
    options_.on_failure = [&error](const std::string& text) { error = text; };
    const auto code = run_checked(start);
    if (record_end(start, error)) return start_again_code;
    // The first source may have failed for a reason that passes, so a supervisor should try again.
    return error && start.is_fallback() ? exit_failed : code;
  }

  /// Runs the nodes, and returns the exit code also if the program's own code throws.
  int run_checked(node_start& start) {
    const auto fail = [this](const std::exception& error, int code) {
      return fail_start(options_, context_.application.name + ": " + error.what(), code);
    };
    try {
      if (options_.processes > 1 && options_.process != 0) return run_in_processes(start);
      if (!join_.seeds.empty()) return run_joined_node(start);
      return run_nodes_of_file(start);
    } catch (const config_error& refusal) {
      return fail(refusal, exit_usage);
    } catch (const std::invalid_argument& refusal) {
      return fail(refusal, exit_usage);
    } catch (const std::exception& error) {
      return fail(error, exit_failed);
    }
  }

  /// Runs the node of `--node`, or else all nodes of the file.
  int run_nodes_of_file(node_start& start) {
    hold_signals();  // Reading the configuration asks the other nodes for the view.
    const auto& name = options_.node;
    const auto config =
        configure_from_file(context_.parser.config_file(), start,
                            name.empty() ? local_nodes{} : local_nodes{name}, print_warning);
    if (!config) return fail_start(options_, config.error().text, exit_usage);
    return run_configured_nodes(*config, start.plan());
  }

  /// Joins a cluster if necessary, and runs the node with the cluster's settings.
  int run_joined_node(node_start& start) {
    // A join can take minutes. Without a handler, process 1 of a container would lose a SIGTERM in
    // that time, and would run as a member until the SIGKILL.
    const auto previous = std::signal(SIGTERM, [](int) { std::_Exit(exit_ok); });
    unblock_signal(SIGTERM);
    const auto config = join_cluster(options_.node, join_, start, print_warning);
    std::signal(SIGTERM, previous);
    hold_signals();
    if (!config)
      return fail_start(options_, config.error().text,
                        config.error().code == errc::invalid_config ? exit_usage : exit_failed);
    return run_configured_nodes(*config, start.plan());
  }

  int run_configured_nodes(const cluster_config& config, const start_plan& plan) {
    validate_entities(context_.application, config);
    return run_assembled_nodes(assemble_app(context_.make_app, config, plan, options_), config,
                               options_);
  }

  /// Runs the launcher of `run --processes`, or one of the processes that join process 0.
  int run_in_processes(node_start& start) {
    const auto& schema = start.language();
    if (join_.seeds.empty()) {
      join_.file = context_.parser.config_file();
      auto file = configure_launcher(join_.file, start, local_nodes{options_.node}, print_warning);
      if (!file) return usage_error(file.error().text);
      if (!file->find_node(options_.node))
        return usage_error(unknown_node_message(*file, options_.node));
      // In place of an invalid file, the nodes are those of the view, with these processes.
      for (unsigned index = 1; index < options_.processes && !file->is_received(); ++index)
        if (const auto name = options_.node + "-" + std::to_string(index); file->find_node(name))
          return usage_error("--processes needs the name " + name +
                             ", which belongs to a node of " + join_.file + "; rename that node");
    }
    const process_settings first{options_.node, join_};
    if (options_.process < 0)
      return run_processes(first, options_, schema,
                           {context_.arguments.begin(), context_.arguments.end()});
    auto own = further_process(first, static_cast<unsigned>(options_.process), schema);
    if (!own) return usage_error(own.error().text);
    options_.node = own->name;
    join_ = own->join;
    return run_joined_node(start);
  }

  const cli_context& context_;
  run_options options_;
  join_options join_;
};

}  // namespace

void define_run_command(const cli_context& context) {
  const auto command = std::make_shared<run_subcommand>(context);
  context.parser.set_handler(context.parser.find_command("run"),
                             [command] { return command->run(); });
}

void define_cluster_command(const cli_context& context) {
  auto& parser = context.parser;
  const auto options = std::make_shared<run_options>();
  auto* command = parser.add_command(
      "cluster", "Run one process per node on this machine and restart processes that exit");
  parser.add_log_options(command, "warning");
  add_schema_change_option(command, *options);
  parser.set_handler(command, [&context, &parser, options] {
    const node_start start{context.application, *options, hash_of_build()};
    auto config = configure_launcher(parser.config_file(), start, local_nodes{}, print_warning);
    if (!config) return usage_error(config.error().text);
    validate_entities(context.application, *config);
    options->log = parser.logging(severity::warning);
    return run_cluster(*config, *options);
  });
}

}  // namespace understudy
