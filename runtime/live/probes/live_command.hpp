#pragma once
/// Runs programs: hooks, fences and checks. Each gets a process group of its own, no blocked
/// signals, the environment of this process, and nothing on stdin.

#include "runtime/net/socket.hpp"

#include <chrono>
#include <string>
#include <sys/types.h>
#include <vector>

namespace understudy {

struct command_line {
  std::vector<std::string> arguments;    ///< the program, looked up in PATH, and its arguments
  std::vector<std::string> environment;  ///< NAME=value
  std::chrono::milliseconds timeout{5000};
};

struct command_result {
  bool succeeded = false;
  std::string reason;  ///< "exit code 1", "signal 15", "killed after 5000 ms"
};

/// Returns once it has ended. After its timeout it, and what it started in its process group, is
/// killed. Its output goes to this process's stderr.
command_result run_command(const command_line& line);

struct started_command {
  pid_t pid = -1;      ///< and its group's
  owned_socket pidfd;  ///< readable once it has ended: then call waitpid()
  std::string error;   ///< it was not started; else empty
};
/// Does not wait for it. Its output is dropped.
started_command start_without_output(const std::vector<std::string>& argv);
/// How a program has ended, by waitpid()'s status.
command_result result_of(int status);

}  // namespace understudy
