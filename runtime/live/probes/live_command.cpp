#include "runtime/live/probes/live_command.hpp"

#include "runtime/core/transport/posix_error.hpp"
#include "runtime/live/output/line_output.hpp"

#include <spawn.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <fcntl.h>
#include <mutex>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

extern char** environ;

namespace understudy {

namespace {

/// Returns the null-terminated array that posix_spawnp() takes. It points into `texts`.
std::vector<char*> to_c_strings(const std::vector<std::string>& texts) {
  std::vector<char*> all;
  for (const auto& text : texts) all.push_back(const_cast<char*>(text.c_str()));
  all.push_back(nullptr);
  return all;
}

/// Adds the variables of this process that `environment` lacks. Of two values for one name,
/// getenv() would take the first, and a shell the last.
void inherit_other_variables(std::vector<std::string>& environment) {
  const auto name_of = [](std::string_view entry) { return entry.substr(0, entry.find('=')); };
  for (char** each = environ; *each != nullptr; ++each)
    if (std::ranges::count(environment, name_of(*each), name_of) == 0)
      environment.emplace_back(*each);
}

/// Reaps the processes that have ended in the process group `group`, and in those of earlier calls.
///
/// Process 1 of a container becomes the parent of whatever a command leaves behind, so each check
/// that times out could leave a zombie. A killed process may die late, so this does not block.
void reap_orphans(pid_t group) {
  // Never destroyed, because other threads may still run commands while the process exits.
  static auto& groups = *new std::vector<pid_t>;
  static std::mutex mutex;
  const std::lock_guard lock{mutex};
  groups.push_back(group);
  std::erase_if(groups, [](pid_t each) {
    for (;;)
      if (const auto reaped = ::waitpid(-each, nullptr, WNOHANG); reaped <= 0) return reaped < 0;
  });
}

/// Starts a program. Its output goes to this process's stderr, or nowhere if `silent` is true.
result<started_command> start(const std::vector<std::string>& argv,
                              std::vector<std::string> environment, bool silent) {
  inherit_other_variables(environment);
  posix_spawn_file_actions_t actions;
  posix_spawnattr_t attributes;
  ::posix_spawn_file_actions_init(&actions);
  ::posix_spawnattr_init(&attributes);

  // The child must neither write to stdout, which carries the events and the audit lines, nor keep
  // a socket or the lock of the data directory open.
  ::posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
  if (silent) ::posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null", O_WRONLY, 0);
  ::posix_spawn_file_actions_adddup2(&actions, STDERR_FILENO, STDOUT_FILENO);
  ::posix_spawn_file_actions_addclosefrom_np(&actions, STDERR_FILENO + 1);

  // A process group of its own lets one kill reach the child's children. The child must not inherit
  // the signals that this process blocks or ignores.
  ::posix_spawnattr_setflags(
      &attributes, POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
  sigset_t none;
  sigset_t all;
  ::sigemptyset(&none);
  ::sigfillset(&all);
  ::posix_spawnattr_setsigmask(&attributes, &none);
  ::posix_spawnattr_setsigdefault(&attributes, &all);

  auto arguments = to_c_strings(argv);
  auto variables = to_c_strings(environment);
  started_command process;
  const auto error = ::posix_spawnp(&process.pid, arguments[0], &actions, &attributes,
                                    arguments.data(), variables.data());
  ::posix_spawnattr_destroy(&attributes);
  ::posix_spawn_file_actions_destroy(&actions);

  if (error != 0)
    return failure{errc::io_failed, argv.front() + " cannot be started: " + std::strerror(error)};

  // A pidfd lets the caller wait for the exit with a timeout.
  process.pidfd = owned_socket{static_cast<int>(::syscall(SYS_pidfd_open, process.pid, 0))};
  if (process.pidfd) return process;
  const std::string cause = std::strerror(errno);
  ::kill(-process.pid, SIGKILL);
  (void)await_exit(process.pid);
  return failure{errc::io_failed, argv.front() + " cannot be monitored: pidfd_open: " + cause};
}

}  // namespace

command_result run_command(const command_line& line) {
  // If stderr is blocked or closed, discard the program's output so that the program can still run.
  const auto started = start(line.arguments, line.environment, !is_stderr_writable());
  if (!started) return {started.error()};
  const auto& program = *started;

  const auto outlasts = [&](std::chrono::milliseconds time) {
    return !is_readable_within(time, program.pidfd.get());
  };
  const bool timed_out = outlasts(line.timeout);
  if (timed_out) {
    // A program may survive even SIGKILL for a while, and waitpid() would then block.
    ::kill(-program.pid, SIGKILL);
    if (outlasts(std::chrono::seconds{1}))
      return {failure{errc::timed_out,
                      "process " + std::to_string(program.pid) + " hangs, and cannot be killed"},
              program.pid};
  }

  const auto outcome = await_exit(program.pid);
  if (timed_out)
    return {
        failure{errc::timed_out, "killed after " + std::to_string(line.timeout.count()) + " ms"}};
  return {outcome};
}

result<started_command> start_without_output(const std::vector<std::string>& argv,
                                             const std::vector<std::string>& environment) {
  return start(argv, environment, true);
}

status await_exit(pid_t pid) {
  // The status is lost if a program that embeds the node ignores SIGCHLD, or reaps all children.
  int wait_status = 0;
  if (retry_interrupted([&] { return ::waitpid(pid, &wait_status, 0); }) != pid)
    return failure{errc::io_failed, "its exit code is lost; the program must not ignore SIGCHLD"};
  reap_orphans(pid);
  if (WIFSIGNALED(wait_status))
    return failure{errc::io_failed, "signal " + std::to_string(WTERMSIG(wait_status))};
  const auto code = WEXITSTATUS(wait_status);
  if (code != 0) return failure{errc::io_failed, "exit code " + std::to_string(code)};
  return done{};
}

}  // namespace understudy
