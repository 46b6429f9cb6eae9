// The subcommand `openapi`, which describes the HTTP API of the program.
#include "actors/node/entity_setup.hpp"
#include "actors/node/program.hpp"
#include "actors/service_api/openapi.hpp"
#include "apps/cli/command_table.hpp"

namespace understudy {

void define_openapi_command(const cli_context& context) {
  const auto* command = context.parser.add_command(
      "openapi", "Print the OpenAPI document of the services, without a cluster");
  context.parser.set_handler(command, [&application = context.application] {
    return print_response(
        {200, openapi_document(application.name, application.version,
                               callable_services(application), each_node_services(application))});
  });
}

}  // namespace understudy
