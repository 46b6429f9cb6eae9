// guard: a failover daemon that keeps a virtual IP address on a healthy server.
#include "apps/cli/command_parser.hpp"
#include "apps/cli/commands/cluster/certs_command.hpp"
#include "apps/cli/commands/cluster/users_command.hpp"
#include "apps/guard/commands.hpp"
#include "runtime/config_file/former_paths.hpp"
#include "runtime/core/config/toml_file.hpp"

namespace {

using understudy::command_parser;
using understudy::local_nodes;
using understudy::toml_document;
using settings_action = std::function<int(const guard::config& settings)>;

struct cli_options {
  understudy::run_options run;
  understudy::users_options users;
  std::string node;
  std::string maintenance;
  bool json = false;
  bool without_fence = false;
};

/// Reads the file, and returns the exit code of `action`. The file must be complete for `own`.
int with_settings(const toml_document& file, const local_nodes& own,
                  const settings_action& action) {
  const auto settings = guard::load(file, own);
  if (!settings) return understudy::usage_error(settings.error().text);
  return action(*settings);
}

/// Sets the handler of a command that runs none of the nodes of the file.
void set_action(command_parser& parser, const CLI::App* command, const settings_action& action) {
  parser.set_handler(command, [&parser, action] {
    return with_settings(toml_document{parser.config_file()}, local_nodes{""}, action);
  });
}

void add_run(command_parser& parser, understudy::run_options& options) {
  parser.add_run_command("Run guard on one node", options)
      ->description("The name of this node in the configuration file")
      ->required();
  parser.set_handler(parser.find_command("run"), [&] {
    options.log = parser.logging(understudy::severity::info);
    const toml_document file{parser.config_file()};
    const auto kept = understudy::check_former_paths(file, {options.node});
    if (!kept) return understudy::usage_error(kept.error().text);
    return with_settings(file, local_nodes{options.node}, [&](const guard::config& settings) {
      return guard::run(settings, options);
    });
  });
}

void add_status(command_parser& parser, cli_options& cli) {
  auto* command = parser.add_command("status", "Show the status of every node");
  command->add_flag("--json", cli.json, "Print JSON");
  command->footer("The exit code is 0 if exactly one node is active, otherwise 1.");
  set_action(parser, command, [&cli](const guard::config& settings) {
    return guard::show_status(settings, cli.json);
  });
}

void add_handover(command_parser& parser) {
  auto* command =
      parser.add_command("handover", "Move the addresses to the highest-ranked passive node");
  set_action(parser, command, guard::hand_over);
}

void add_takeover(command_parser& parser, cli_options& cli) {
  auto* command = parser.add_command(
      "takeover",
      "Let a node that has not heard its peers since its start fence them and take over");
  command->add_option("-n,--node", cli.node, "The node that waits")->required();
  command->add_flag("--without-fence", cli.without_fence,
                    "Do not fence the silent nodes, because you have made sure that they are down");
  set_action(parser, command, [&cli](const guard::config& settings) {
    return guard::take_over(settings, cli.node, cli.without_fence);
  });
}

void add_check(command_parser& parser) {
  auto* command = parser.add_command("check", "Validate the configuration and print a summary");
  parser.set_handler(command, [&parser] {
    return with_settings(toml_document{parser.config_file()}, local_nodes{},
                         guard::print_config_summary);
  });
}

void add_certs(command_parser& parser) {
  const auto load_cluster = [&parser]() -> understudy::result<understudy::cluster_config> {
    const auto loaded = guard::load(toml_document{parser.config_file()}, local_nodes{""});
    if (!loaded) return loaded.error();
    return (*loaded).cluster;
  };
  understudy::add_certs_command(parser, load_cluster);
}

/// `guard` keeps its users in a file, which `--file` or the configuration names.
void add_users(command_parser& parser, understudy::users_options& options) {
  parser.set_handler(understudy::add_users_command(parser, options), [&] {
    if (!options.file.empty()) return understudy::run_users_command(options);
    return with_settings(
        toml_document{parser.config_file()}, local_nodes{""}, [&](const guard::config& settings) {
          options.file = settings.cluster.users;
          if (options.file.empty())
            return understudy::usage_error(
                parser.config_file() + ": cluster.users: missing; set this key, or pass --file");
          return understudy::run_users_command(options);
        });
  });
}

void add_maintenance(command_parser& parser, cli_options& cli) {
  auto* command = parser.add_command(
      "maintenance", "Turn maintenance mode on or off; a node in maintenance cannot be active");
  command->add_option("-n,--node", cli.node, "The node to change")->required();
  command->add_option("STATE", cli.maintenance, "on or off")
      ->required()
      ->check(CLI::IsMember({"on", "off"}));
  set_action(parser, command, [&cli](const guard::config& settings) {
    return guard::set_maintenance(settings, cli.node, cli.maintenance == "on");
  });
}

/// Adds the commands in the order of `--help`.
void add_commands(command_parser& parser, cli_options& cli) {
  add_run(parser, cli.run);
  add_status(parser, cli);
  add_handover(parser);
  add_takeover(parser, cli);
  add_check(parser);
  add_certs(parser);
  add_users(parser, cli.users);
  add_maintenance(parser, cli);
}

}  // namespace

int main(int argc, char** argv) {
  understudy::reset_inherited_state();
  understudy::command_parser parser{
      "guard", "keeps a virtual IP address on a healthy server",
      "On each machine, with the same file:\n"
      "  guard run --config guard.toml --node a\n"
      "guard needs CAP_NET_ADMIN and CAP_NET_RAW: run it as root or with these capabilities.\n"};
  cli_options cli;
  add_commands(parser, cli);
  return parser.execute(argc, argv);
}
