// Entry point of the `lab` program, which runs experiments on clusters and checks client histories.
#include "actors/testkit/lab/command.hpp"
#include "apps/lab/check_command.hpp"
#include "apps/lab/notes_service.hpp"

#include <CLI/CLI.hpp>

#include <exception>
#include <iostream>

namespace {

constexpr int exit_usage = 2;

int run(int argc, char** argv) {
  CLI::App app{"lab: test and compare cluster configurations under faults"};
  app.require_subcommand(1);
  app.footer("Run lab COMMAND --help for the options of a command.");
  int exit_code = 0;
  understudy::compare::add_options(
      *app.add_subcommand(
          "compare", "Compare failover and replication patterns under the same load and faults"),
      exit_code, lab::notes_experiment());
  lab::add_check_command(app, exit_code);
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& e) {
    return app.exit(e) == 0 ? 0 : exit_usage;
  }
  return exit_code;
}

}  // namespace

int main(int argc, char** argv) {
  try {
    return run(argc, argv);
  } catch (const std::exception& e) {
    std::cerr << "lab: " << e.what() << std::endl;
    return exit_usage;
  }
}
