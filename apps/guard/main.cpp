// guard: a failover daemon that keeps a virtual IP address on a healthy server.
#include "apps/cli/command_parser.hpp"
#include "apps/guard/commands.hpp"

namespace {

struct cli_options {
  understudy::run_options run;
  understudy::certs_options certs;
  understudy::users_options users;
  std::string node;
  std::string maintenance;
  bool json = false;
  bool without_fence = false;
};

void add_commands(understudy::command_parser& parser, cli_options& cli) {
  parser.add_run_command("Run guard on one node", cli.run)
      ->description("The name of this node in the configuration file")
      ->required();
  auto* status = parser.add_command("status", "Show the status of every node");
  status->add_flag("--json", cli.json, "Print JSON");
  status->footer("The exit code is 0 if exactly one node is active, otherwise 1.");
  parser.add_command("handover", "Move the addresses to the highest-ranked passive node");
  auto* takeover = parser.add_command(
      "takeover",
      "Let a node that has not heard its peers since its start fence them and take over");
  takeover->add_option("-n,--node", cli.node, "The node that waits")->required();
  takeover->add_flag(
      "--without-fence", cli.without_fence,
      "Do not fence the silent nodes, because you have made sure that they are down");
  parser.add_command("check", "Validate the configuration and print a summary");
  parser.add_certs_command(cli.certs);
  parser.add_users_command(cli.users);
  auto* maintenance = parser.add_command(
      "maintenance", "Turn maintenance mode on or off; a node in maintenance cannot be active");
  maintenance->add_option("-n,--node", cli.node, "The node to change")->required();
  maintenance->add_option("STATE", cli.maintenance, "on or off")
      ->required()
      ->check(CLI::IsMember({"on", "off"}));
}

int dispatch(const understudy::command_parser& parser, cli_options& cli) {
  const auto own = parser.is_selected("check") ? understudy::local_nodes{}
                                               : understudy::local_nodes{cli.run.node};
  const auto load_cluster = [&]() -> understudy::result<understudy::cluster_config> {
    const auto loaded = guard::load(parser.config_file(), own);
    if (!loaded) return loaded.error();
    return (*loaded).cluster;
  };
  if (parser.is_selected("certs")) return understudy::run_certs_command(cli.certs, load_cluster);
  if (parser.is_selected("users") && cli.users.file.empty()) {
    const auto cluster = load_cluster();
    if (!cluster) return understudy::usage_error(cluster.error().text);
    cli.users.file = (*cluster).users;
    if (cli.users.file.empty())
      return understudy::usage_error(parser.config_file() +
                                     ": cluster.users: missing; set this key, or pass --file");
  }
  if (parser.is_selected("users")) return understudy::run_users_command(cli.users);
  const auto settings = guard::load(parser.config_file(), own);
  if (!settings) return understudy::usage_error(settings.error().text);
  cli.run.log = parser.logging(understudy::severity::info);
  if (parser.is_selected("run")) return guard::run(*settings, cli.run);
  if (parser.is_selected("status")) return guard::show_status(*settings, cli.json);
  if (parser.is_selected("handover")) return guard::hand_over(*settings);
  if (parser.is_selected("takeover"))
    return guard::take_over(*settings, cli.node, cli.without_fence);
  if (parser.is_selected("maintenance"))
    return guard::set_maintenance(*settings, cli.node, cli.maintenance == "on");
  return guard::print_config_summary(*settings);
}

}  // namespace

int main(int argc, char** argv) {
  understudy::reserve_standard_descriptors();
  understudy::command_parser parser{
      "guard", "keeps a virtual IP address on a healthy server",
      "On each machine, with the same file:\n"
      "  guard run --config guard.toml --node a\n"
      "guard needs CAP_NET_ADMIN and CAP_NET_RAW: run it as root or with these capabilities.\n"};
  cli_options cli;
  add_commands(parser, cli);
  return parser.execute(argc, argv, [&] { return dispatch(parser, cli); });
}
