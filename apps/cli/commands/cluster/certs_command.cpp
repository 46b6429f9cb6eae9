#include "apps/cli/commands/cluster/certs_command.hpp"

#include "apps/cli/command_table.hpp"
#include "apps/cli/commands/cluster_target.hpp"
#include "runtime/config_file/command_line.hpp"
#include "runtime/core/strings.hpp"
#include "runtime/core/transport/tls_credentials.hpp"
#include "runtime/live/net/tls/certificate_authority.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

namespace understudy {

namespace {

struct certs_options {
  std::string action;  ///< One of init, node and user.
  std::string name;
  std::string directory = "certs";
  std::optional<int> days;  ///< nullopt selects 3650 for an authority, and otherwise 365.
  std::vector<std::string> hosts;
  std::vector<std::string> permitted;  ///< For `init`: the name constraints.
};

bool is_plain_host(std::string host, const std::string& cluster) {
  host = to_lower(host);
  if (host.starts_with("*.")) host.erase(0, 2);
  return !host.ends_with(".node." + cluster) && !host.ends_with(".user." + cluster) &&
         parse_endpoint(host.find(':') == host.npos ? host + ":1" : "[" + host + "]:1");
}

result<certificate_request> certificate_request_for(const cluster_config& config,
                                                    const certs_options& options) {
  const auto validity = valid_for_days(options.days.value_or(365));
  const auto& name = options.name;
  const auto* node = config.find_node(name);
  if (options.action == "node") {
    if (node == nullptr) return failure{errc::invalid_input, unknown_node_message(config, name)};
    for (const auto& host : options.hosts)
      if (!is_plain_host(host, config.name))
        return failure{errc::invalid_input, "--host: " + host +
                                                " must be a DNS name or an IP address without a "
                                                "port, and not the identity of a node or user"};
    return certificate_request{certificate_kind::node,
                               node_certificate_names(config, *node, options.hosts), validity};
  }
  if (name.size() > 63 ||
      name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-") != std::string::npos)
    return failure{
        errc::invalid_input,
        "\"" + name + "\" is not a valid name: use 1 to 63 characters from a-z, 0-9 and -"};
  if (node != nullptr)
    return failure{
        errc::invalid_input,
        name + " is the name of a node, whose files would be replaced; choose another name"};
  return certificate_request{
      certificate_kind::user, {user_certificate_name(config.name, name)}, validity};
}

/// Creates a certificate authority, or issues a certificate. Returns the exit code.
int run_certs_command(const certs_options& options,
                      const std::function<result<cluster_config>()>& load_cluster) {
  if (options.action == "init") {
    auto permitted = options.permitted;
    if (!permitted.empty()) {
      const auto cluster = load_cluster();
      if (!cluster) return usage_error(cluster.error().text);
      permitted.insert(permitted.end(), {"node." + (*cluster).name, "user." + (*cluster).name});
    }
    const auto validity = valid_for_days(options.days.value_or(3650));
    if (const auto made = create_authority(options.directory, validity, permitted); !made)
      return report_failure(made.error().text);
    print_line("{}/ca.crt: a new authority, valid until {}", options.directory,
               utc_text(validity.not_after));
    print_line("keep {}/ca.key off the nodes", options.directory);
    return exit_ok;
  }
  const auto config = load_cluster();
  if (!config) return usage_error(config.error().text);
  const auto request = certificate_request_for(*config, options);
  if (!request) return usage_error(request.error().text);
  const auto directory = options.directory + "/" + options.name;
  if (const auto issued = issue_certificate(options.directory, *request, directory); !issued)
    return report_failure(issued.error().text);
  print_line("{}: a certificate for {}, valid until {}", directory,
             fmt::join((*request).names, ", "), utc_text((*request).validity.not_after));
  return exit_ok;
}

}  // namespace

void add_certs_command(command_parser& parser,
                       const std::function<result<cluster_config>()>& load_cluster) {
  const auto options = std::make_shared<certs_options>();
  auto* command = parser.add_command_with_actions(
      "certs", "Create a certificate authority, or a certificate for TLS", options->action);
  auto* init = parser.add_action(command, "init", "Create a certificate authority");
  init->add_option("--permit", options->permitted,
                   "Sign only for this domain or network, such as 10.0.0.0/8")
      ->allow_extra_args(false);
  auto* node = parser.add_action(command, "node", "Issue the certificate of a node");
  node->add_option("NAME", options->name, "The name of the node")->required();
  node->add_option("--host", options->hosts, "Another DNS name or IP address of the node")
      ->allow_extra_args(false);
  auto* user = parser.add_action(command, "user", "Issue the certificate of a user");
  user->add_option("NAME", options->name, "The name of the user")->required();
  for (auto* each : {init, node, user}) {
    each->add_option("--dir", options->directory, "The authority's directory")
        ->capture_default_str();
    each->add_option("--days", options->days, "The lifetime")
        ->check(CLI::Range(1, 36'500))
        ->default_str(each == init ? "3650" : "365");
  }
  command->footer(
      "init writes DIR/ca.crt and DIR/ca.key. node and user write ca.crt, tls.crt and tls.key "
      "to\n"
      "DIR/NAME. Run the command again to renew a certificate; a running node loads the new "
      "files.");
  parser.set_handler(command,
                     [options, load_cluster] { return run_certs_command(*options, load_cluster); });
}

void define_certs_command(const cli_context& context) {
  add_certs_command(context.parser,
                    [&context] { return load_command_file(context, file_purpose::running); });
}

}  // namespace understudy
