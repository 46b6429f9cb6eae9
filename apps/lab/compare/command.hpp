#pragma once
/// The command line of a comparison, for programs that have other commands, too.

#include <understudy/lab.hpp>

#include <CLI/CLI.hpp>

namespace understudy::compare {

/// Adds its options to a command; when that is chosen it sets the exit code: 0 compared, 1 a
/// replica broke an invariant, 2 the command line or a file cannot be used.
void add_options(CLI::App& command, int& exit_code, const experiment& spec);

}  // namespace understudy::compare
