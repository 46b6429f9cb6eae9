#pragma once
/// Runs external programs for hooks, fencing and health checks. Each program gets its own process
/// group, an empty signal mask, the environment of this process, and /dev/null as stdin.

#include <understudy/error.hpp>

#include "runtime/core/transport/socket.hpp"

#include <chrono>
#include <string>
#include <sys/types.h>
#include <vector>

namespace understudy {

struct command_line {
  /// The program, which is looked up in PATH, followed by the arguments.
  std::vector<std::string> arguments;
  std::vector<std::string> environment;  ///< Additional variables in the form NAME=value.
  std::chrono::milliseconds timeout{5000};
};

struct command_result {
  /// The text of a failure is its cause, such as "exit code 1" or "killed after 5000 ms".
  status outcome = done{};
  /// The process id of a program that has survived the kill, or -1. The caller must call waitpid().
  pid_t survivor = -1;
};

/// Runs a program and blocks until the program exits. Kills the program's whole process group after
/// the timeout, and gives up if the program still runs a second later, as it may if it belongs to
/// another user or waits for a dead file server. The program's output goes to the stderr of this
/// process.
command_result run_command(const command_line& line);

struct started_command {
  pid_t pid = -1;  ///< The process id, which is also the process group id.
  /// A descriptor that becomes readable when the child process exits. The descriptor's owner must
  /// then call await_exit().
  owned_socket pidfd;
};
/// Starts a program in the background and discards the program's output. `environment` has
/// additional variables.
result<started_command> start_without_output(const std::vector<std::string>& argv,
                                             const std::vector<std::string>& environment);
/// Waits for the child process `pid`. Returns a success, or a failure such as "signal 15".
status await_exit(pid_t pid);

}  // namespace understudy
