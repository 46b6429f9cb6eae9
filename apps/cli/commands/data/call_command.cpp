#include "actors/node/program.hpp"
#include "apps/cli/admin_client.hpp"
#include "apps/cli/command_table.hpp"
#include "apps/cli/commands/cluster_target.hpp"
#include "runtime/core/transport/entity_path.hpp"

#include <algorithm>
#include <cstdio>
#include <tuple>

namespace understudy {

namespace {

struct call_options {
  std::vector<std::string> words;  ///< The positional arguments.
  std::string node;                ///< The node to contact. Empty selects the first reachable node.
  std::string service;             ///< May be empty if the program has only one service.
  std::string entity;              ///< The entity type. Empty for a record-level request.
  std::string key;
  std::string type;  ///< Empty to read an entity.
  std::string json;
  /// The policy for when a write is acknowledged to the client. Empty selects the service's
  /// configured policy.
  std::string acknowledge;
  /// The consistency of a read, as text for parse_read_policy(). Empty selects the service's
  /// configured policy.
  std::string reads;
  std::optional<std::string> caller;  ///< The end user for whom the request is made.
  std::vector<std::string> groups;    ///< The groups of that end user.
};

bool has_entity_type(const service& owner, const std::string& name) {
  return std::ranges::count(owner.receivers(), name, &detail::receiver_info::name) > 0;
}

/// Interprets `words` as `[SERVICE] TYPE JSON` or `[SERVICE] ENTITY KEY [REQUEST [JSON]]`.
/// A failure is a usage error.
status parse_call_words(const std::vector<service>& services, std::vector<std::string> words,
                        call_options& options) {
  const auto owns = [&](const service& each) { return has_entity_type(each, words[0]); };
  const auto handles = [&](const service& each) {
    const auto* type = each.find(words[0]);
    return type != nullptr && !type->is_internal;
  };
  // An entity type may have the name of its service, as in `counter hits Add {}`.
  const auto named = std::ranges::find(services, words[0], &service::name);
  const bool starts_with_service =
      named != services.end() && words.size() > 2 && has_entity_type(*named, words[1]) &&
      (words.size() == 5 || !has_entity_type(*named, words[0]) ||
       std::ranges::none_of(named->receivers(),
                            [&](const auto& each) { return each.find_public(words[2]); }));
  if (starts_with_service || (words.size() == 3 && std::ranges::none_of(services, owns))) {
    options.service = words.front();
    words.erase(words.begin());
  } else if (std::ranges::count_if(services, owns) == 1) {
    options.service = std::ranges::find_if(services, owns)->name();
  } else if (std::ranges::count_if(services, handles) == 1) {
    options.service = std::ranges::find_if(services, handles)->name();
  } else if (services.size() == 1) {
    options.service = services.front().name();
  } else {
    return failure{
        errc::invalid_input,
        "name the service: call SERVICE TYPE JSON, or call SERVICE ENTITY KEY REQUEST JSON"};
  }
  const auto owner = std::ranges::find(services, options.service, &service::name);
  const bool is_entity = owner != services.end() && owns(*owner);
  if (!is_entity && words.size() > 2)
    return failure{errc::invalid_input, "service " + options.service + " has no entity type " +
                                            words[0] + "; see call --help"};
  if (words.size() > 4)
    return failure{errc::invalid_input,
                   "too many arguments: call [SERVICE] ENTITY KEY REQUEST JSON"};
  words.resize(4);
  if (is_entity) std::tie(options.entity, options.key) = std::tie(words[0], words[1]);
  std::tie(options.type, options.json) =
      is_entity ? std::tie(words[2], words[3]) : std::tie(words[0], words[1]);
  return done{};
}

/// Sends one JSON request to a service or an entity, or reads an entity, and prints the reply.
int call_service(const app& application, const cluster_config& config, call_options options) {
  if (const auto parsed = parse_call_words(callable_services(application), options.words, options);
      !parsed)
    return usage_error(parsed.error().text);
  const auto nodes = admin_nodes(config, options.node);
  if (nodes.empty())
    return usage_error(options.node.empty() ? config.file + ": no node has an admin address"
                                            : config.file + ": there is no node " + options.node +
                                                  " with an admin address");
  auto request =
      options.entity.empty()
          ? http_request{"POST", "/api/v1/services/" + options.service + "/" + options.type,
                         options.json}
          : make_entity_request(options.service, options.entity, options.key, options.type,
                                options.json);
  if (!options.acknowledge.empty()) request.query.emplace("acknowledge", options.acknowledge);
  if (!options.reads.empty()) request.query.emplace("reads", options.reads);
  if (options.caller)
    if (const auto named = name_caller(request, {*options.caller, options.groups}); !named)
      return usage_error(named.error().text);
  // A handler that replies later waits after its commit, so the call can take two timeouts.
  auto response = call_first_reachable(config, nodes, request,
                                       call_timeout(config) * (options.entity.empty() ? 1 : 2));
  if (!response) return report_failure(response.error().text);
  if (const auto location = response->headers.find("Location");
      location != response->headers.end()) {
    print_document(response->body);
    return report_failure("the request is still open; a GET of " + location->second +
                          " waits for the reply");
  }
  const auto code = print_response(*response);
  if (const auto age = response->headers.find("Understudy-Age-Ms"); age != response->headers.end())
    print_line(stderr, "staleness at most {} ms", age->second);
  return response->body.find("\"exists\":false") != std::string::npos && code == exit_usage
             ? exit_failed
             : code;
}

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

}  // namespace

void define_call_command(const cli_context& context) {
  auto& parser = context.parser;
  const auto options = std::make_shared<call_options>();
  auto* command =
      parser.add_command("call", "Send one request, given as JSON, and print the reply");
  command->add_option("-n,--node", options->node,
                      "Send the request to this node (default: the first reachable node)");
  command
      ->add_option("--acknowledge", options->acknowledge,
                   "Acknowledgement policy: async, quorum or all (default: the service's setting)")
      ->check(CLI::IsMember({"async", "quorum", "all"}));
  command->add_option("--reads", options->reads,
                      "How current the reads are: linearizable, quorum, all, local, or a maximum "
                      "staleness such as 50ms (default: the service's setting)");
  auto* as = command->add_option("--as", options->caller,
                                 "Act for this end user, whom an entity sees as the caller");
  command->add_option("--group", options->groups, "A group of the end user")
      ->allow_extra_args(false)
      ->needs(as);
  parser.add_words(command, options->words,
                   "[SERVICE] ENTITY KEY [REQUEST [JSON]], or [SERVICE] TYPE JSON", 2, 5);
  command->footer(call_help_text(context.application));
  const auto target = std::make_shared<cluster_target>(context, command);
  parser.set_handler(command, [&context, options, target] {
    return target->with_file([&](const cluster_config& file) {
      // A request for one of the file's nodes must not wait for the others.
      const bool is_node_in_file = !options->node.empty() && file.find_node(options->node);
      if (!target->has_admin_address() && is_node_in_file)
        return call_service(context.application, file, *options);
      return target->with_cluster_of(file, [&](const discovered_cluster& found) {
        return call_service(context.application, found.config, *options);
      });
    });
  });
}

}  // namespace understudy
