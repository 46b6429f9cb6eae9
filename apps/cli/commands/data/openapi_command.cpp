// The subcommand `openapi`, which describes the HTTP API of the program.
#include "actors/node/entity_setup.hpp"
#include "actors/node/program.hpp"
#include "actors/service_api/openapi.hpp"
#include "apps/cli/command_table.hpp"

namespace understudy {

namespace {

class openapi_command final : public cli_command {
 public:
  using cli_command::cli_command;

  CLI::App* add_to(command_parser& parser) override {
    return parser.add_command("openapi",
                              "Print the OpenAPI document of the services, without a cluster");
  }

  int run() override {
    const auto& application = context().application;
    return print_response(
        {200, openapi_document(application.name, application.version,
                               callable_services(application), each_node_services(application))});
  }
};

}  // namespace

std::unique_ptr<cli_command> make_openapi_command(const cli_context& context) {
  return std::make_unique<openapi_command>(context);
}

}  // namespace understudy
