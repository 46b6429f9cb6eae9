#pragma once
/// The `lab check` subcommand, which checks whether a recorded history is linearizable.
///
/// The command prints `linearizable: true` (exit code 0), `linearizable: false` (exit code 1) or,
/// if the search reached a memory or time limit, `linearizable: undecided` (exit code 3). A
/// counterexample goes to standard error. Invalid input gives exit code 2 and one line on standard
/// error with the file, the line number and the cause.

namespace CLI {
class App;
}

namespace lab {

/// Adds the `check` subcommand to `app`. If the user selects the subcommand, parsing runs the check
/// and stores the result in `exit_code`.
void add_check_command(CLI::App& app, int& exit_code);

}  // namespace lab
