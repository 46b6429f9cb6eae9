#pragma once
/// The `lab simulate` subcommand, which runs many seeds in parallel or replays a single seed.

#include <CLI/CLI.hpp>

namespace lab {

/// Adds the `simulate` subcommand to `app`. If the user selects the subcommand, parsing sets
/// `exit_code`: 0 if all seeds passed, 1 if a seed failed, 2 if the command line or a file is
/// invalid.
void add_simulate_command(CLI::App& app, int& exit_code);

}  // namespace lab
