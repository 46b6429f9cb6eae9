// understudy::main(), which parses the command line and runs one command of command_table.hpp.
#include "actors/node/entity_setup.hpp"
#include "actors/node/host/descriptors.hpp"
#include "actors/node/program.hpp"
#include "apps/cli/command_table.hpp"
#include "runtime/core/config/toml_reader.hpp"
#include "runtime/live/posix/live_crash_recorder.hpp"

#include <utility>

namespace understudy {

namespace {

std::string help_examples(const std::string& name) {
  return "Start here:\n  " + name + " cluster --config " + name +
         ".toml      run one process per node on this machine\n  " + name + " status --config " +
         name +
         ".toml       show leaders and replication lag\n"
         "On several machines, with the same file on each:\n  " +
         name + " run --config " + name + ".toml --node a\n  " + name + " init --config " + name +
         ".toml         once, when all nodes run\n";
}

/// Runs `command` if the program is valid, and returns the exit code.
int run_checked(const command_parser::command_handler& command, const app& application) {
  try {
    validate_services(application);
    validate_pages(application);
    return command();
  } catch (const config_error& refusal) {  // A restart would not help.
    return report_failure(application.name + ": " + refusal.what(), exit_usage);
  } catch (const std::invalid_argument& refusal) {  // The program is invalid with these settings.
    return report_failure(application.name + ": " + refusal.what(), exit_usage);
  }
}

}  // namespace

int main(int argc, char** argv, const app_factory& make_app) {
  reset_inherited_state();
  const auto application = make_app();
  // The commands run code of the application too, as when they sample its partition_by().
  live_crash_recorder::log_crashes();
  command_parser parser{application.name, application.description, help_examples(application.name)};
  const cli_context context{application, make_app, parser, {argv, argv + argc}};
  for (const auto define : command_table) define(context);
  return parser.execute(argc, argv,
                        [&](const auto& command) { return run_checked(command, application); });
}

int main(int argc, char** argv, std::function<service()> single_service) {
  return understudy::main(argc, argv, single_service_app(std::move(single_service)));
}

int main(int argc, char** argv, app application) {
  return understudy::main(
      argc, argv, app_factory{[shared_app = std::move(application)] { return shared_app; }});
}

int main(int argc, char** argv, service single_service) {
  return understudy::main(
      argc, argv,
      single_service_app([single_service = std::move(single_service)] { return single_service; }));
}

}  // namespace understudy
