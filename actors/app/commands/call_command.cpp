#include "actors/app/commands/commands.hpp"
#include "actors/app/commands/node_call.hpp"

#include <cstdio>

namespace us {

int call_service(const app& application, const cluster_config& config, const call_choice& choice) {
  auto service = choice.service;
  if (service.empty()) {
    const auto all = described(application);
    if (all.size() != 1) return usage_error("name the service: call SERVICE TYPE JSON");
    service = all.front().name();
  }
  const auto nodes = nodes_to_call(config, choice.node);
  if (nodes.empty())
    return usage_error(choice.node.empty() ? config.file + ": no node has an admin address"
                                           : config.file + ": there is no node " + choice.node +
                                                 " with an admin address");
  http_request request{"POST", "/api/v1/services/" + service + "/" + choice.type, choice.json};
  if (!choice.acknowledge.empty()) request.query.emplace("acknowledge", choice.acknowledge);
  if (!choice.reads.empty()) request.query.emplace("reads", choice.reads);
  auto response = call_first(config, nodes, request, call_timeout(config));
  if (!response) return failed(response.error().text);
  const auto code = print_response(*response);
  if (const auto age = response->headers.find("Understudy-Age-Ms"); age != response->headers.end())
    std::fprintf(stderr, "not older than %s ms\n", age->second.c_str());
  return code;
}

}  // namespace us
