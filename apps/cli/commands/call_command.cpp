#include "actors/node/admin/admin_client.hpp"
#include "actors/node/program.hpp"
#include "apps/cli/commands/commands.hpp"

#include <cstdio>

namespace understudy {

int call_service(const app& application, const cluster_config& config,
                 const call_options& options) {
  auto service = options.service;
  if (service.empty()) {
    const auto services = callable_services(application);
    if (services.size() != 1) return usage_error("name the service: call SERVICE TYPE JSON");
    service = services.front().name();
  }
  const auto nodes = admin_nodes(config, options.node);
  if (nodes.empty())
    return usage_error(options.node.empty() ? config.file + ": no node has an admin address"
                                            : config.file + ": there is no node " + options.node +
                                                  " with an admin address");
  http_request request{"POST", "/api/v1/services/" + service + "/" + options.type, options.json};
  if (!options.acknowledge.empty()) request.query.emplace("acknowledge", options.acknowledge);
  if (!options.reads.empty()) request.query.emplace("reads", options.reads);
  auto response = call_first_reachable(config, nodes, request, call_timeout(config));
  if (!response) return report_failure(response.error().text);
  const auto code = print_response(*response);
  if (const auto age = response->headers.find("Understudy-Age-Ms"); age != response->headers.end())
    std::fprintf(stderr, "staleness at most %s ms\n", age->second.c_str());
  return code;
}

}  // namespace understudy
