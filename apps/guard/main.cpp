// guard: a failover daemon that keeps a virtual IP address on a healthy server.
#include "actors/node/admin/admin_api.hpp"
#include "apps/guard/commands.hpp"
#include "runtime/config/command_line.hpp"

#include <CLI/CLI.hpp>

#include <map>

namespace {

struct cli_options {
  std::string config;
  std::string node;
  std::string log_format = "text";
  std::string log_level = "info";
  std::string maintenance;
  bool json = false;
};

CLI::App* add_command(CLI::App& parser, cli_options& cli, const char* name, const char* text) {
  auto* command = parser.add_subcommand(name, text);
  command
      ->add_option("-c,--config", cli.config,
                   "The configuration file (default: $UNDERSTUDY_CONFIG)")
      ->capture_default_str();
  return command;
}

void add_commands(CLI::App& parser, cli_options& cli) {
  auto* run = add_command(parser, cli, "run", "Run guard on one node");
  run->add_option("-n,--node", cli.node, "The name of this node in the configuration file")
      ->required();
  run->add_option("--log-format", cli.log_format, "Log format: text, or json (one object per line)")
      ->check(CLI::IsMember({"text", "json"}))
      ->capture_default_str();
  run->add_option("--log-level", cli.log_level, "debug, info, warning, error or event")
      ->check(CLI::IsMember({"debug", "info", "warning", "error", "event"}))
      ->capture_default_str();
  auto* status = add_command(parser, cli, "status", "Show the status of every node");
  status->add_flag("--json", cli.json, "Print JSON");
  status->footer("The exit code is 0 if a node is active, otherwise 1.");
  add_command(parser, cli, "handover", "Move the addresses to the highest-ranked passive node");
  add_command(parser, cli, "check", "Validate the configuration and print a summary");
  auto* maintenance =
      add_command(parser, cli, "maintenance",
                  "Turn maintenance mode on or off; a node in maintenance cannot be active");
  maintenance->add_option("-n,--node", cli.node, "The node to change")->required();
  maintenance->add_option("STATE", cli.maintenance, "on or off")
      ->required()
      ->check(CLI::IsMember({"on", "off"}));
}

int dispatch(const CLI::App& parser, const cli_options& cli) {
  const auto settings = guard::load(cli.config);
  if (!settings) return understudy::usage_error(settings.error().text);
  if (parser.got_subcommand("run"))
    return guard::run(
        *settings, cli.node,
        {cli.log_format == "json",
         understudy::severity_of(cli.log_level).value_or(understudy::severity::info), cli.node});
  if (parser.got_subcommand("status")) return guard::show_status(*settings, cli.json);
  if (parser.got_subcommand("handover")) return guard::hand_over(*settings);
  if (parser.got_subcommand("maintenance"))
    return guard::post_to_node(*settings, cli.node, "/api/v1/maintenance/" + cli.maintenance);
  return guard::print_config_summary(*settings);
}

}  // namespace

int main(int argc, char** argv) {
  understudy::reserve_standard_descriptors();
  cli_options cli;
  cli.config = understudy::default_config_file("guard");
  CLI::App parser{"guard: keeps a virtual IP address on a healthy server; built with understudy " +
                  std::string{understudy::version()}};
  parser.name("guard");
  parser.footer(
      "On each machine, with the same file:\n"
      "  guard run --config guard.toml --node a\n"
      "Without --config the file is guard.toml in the working directory, or the file that\n"
      "UNDERSTUDY_CONFIG names.\n"
      "It needs CAP_NET_ADMIN and CAP_NET_RAW: run it as root or with these capabilities.\n"
      "Exit codes: 0 success, 1 runtime failure, 2 invalid usage or configuration.");
  parser.set_version_flag("--version", std::string{understudy::version()});
  parser.require_subcommand(1);
  add_commands(parser, cli);
  try {
    parser.parse(argc, argv);
  } catch (const CLI::ParseError& e) {
    return parser.exit(e) == 0 ? guard::exit_ok : guard::exit_usage;
  }
  try {
    return dispatch(parser, cli);
  } catch (const std::exception& e) {
    return understudy::report_failure(std::string{"guard: "} + e.what());
  }
}
