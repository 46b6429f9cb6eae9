#include "actors/node/program.hpp"
#include "apps/cli/admin_client.hpp"
#include "apps/cli/commands/commands.hpp"
#include "runtime/core/transport/entity_path.hpp"

#include <algorithm>
#include <cstdio>
#include <tuple>

namespace understudy {

namespace {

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

}  // namespace

int call_service(const app& application, const cluster_config& config, call_options options,
                 std::vector<std::string> words) {
  if (const auto parsed =
          parse_call_words(callable_services(application), std::move(words), options);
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

}  // namespace understudy
