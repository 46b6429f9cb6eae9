#pragma once
/// Runs external programs for hooks, fencing and health checks. Each program gets its own process
/// group, an empty signal mask, the environment of this process, and /dev/null as stdin.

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
  bool succeeded = false;
  /// The cause of a failure, such as "exit code 1", "signal 15" or "killed after 5000 ms".
  std::string reason;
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
  /// then call waitpid().
  owned_socket pidfd;
  std::string error;  ///< The reason why the program could not be started. Empty on success.
};
/// Starts a program in the background and discards the program's output. `environment` has
/// additional variables.
started_command start_without_output(const std::vector<std::string>& argv,
                                     const std::vector<std::string>& environment);
/// Converts a waitpid() status to a command_result.
command_result result_of(int status);

}  // namespace understudy
