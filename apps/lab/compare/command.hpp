#pragma once
/// The command-line interface of `lab compare`, for programs that also have other subcommands, and
/// the output functions that `lab simulate` shares with `lab compare`.

#include <understudy/lab.hpp>

#include <CLI/CLI.hpp>

#include <cstdint>
#include <functional>
#include <string>

namespace understudy::compare {

/// Adds the comparison options to `command`. If the user selects the command, parsing runs the
/// comparison and sets `exit_code`: 0 on success, 1 if a replica violated an invariant, 2 if the
/// command line or a file is invalid.
void add_options(CLI::App& command, int& exit_code, const experiment& spec);

/// Runs `work` and returns its exit code. If `work` throws, prints the message to standard error,
/// and returns 2 for a std::invalid_argument and 1 for any other exception.
int exit_code_of(const std::function<int()>& work);

/// Prints a line such as "3 of 20 runs" to standard error, where `suffix` is "runs". On a terminal,
/// overwrites a single line. Otherwise prints a new line after each tenth of `total`.
void print_progress(std::uint64_t finished, std::uint64_t total, const std::string& suffix);

/// Replaces the contents of `file`. Throws std::invalid_argument if the file cannot be written.
void write_output(const std::string& file, const std::string& content);

}  // namespace understudy::compare
