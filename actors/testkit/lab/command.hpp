#pragma once
/// The command-line interface of `lab compare`, for programs that also have other subcommands.

#include <understudy/lab.hpp>

#include <CLI/CLI.hpp>

namespace understudy::compare {

/// Adds the comparison options to `command`. If the user selects the command, parsing runs the
/// comparison and sets `exit_code`: 0 on success, 1 if a replica violated an invariant, 2 if the
/// command line or a file is invalid.
void add_options(CLI::App& command, int& exit_code, const experiment& spec);

}  // namespace understudy::compare
