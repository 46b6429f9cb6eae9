#include "tests/support/program.hpp"

#include <pty.h>
#include <utmp.h>

#include <cstdlib>
#include <fcntl.h>
#include <filesystem>
#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <stdexcept>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

namespace test {

namespace {

using std::chrono::milliseconds;

bool readable(int fd, milliseconds limit) {
  pollfd watched{fd, POLLIN, 0};
  return poll(&watched, 1, static_cast<int>(limit.count())) > 0;
}

}  // namespace

program::program(const std::string& path, std::vector<std::string> arguments, output_mode where) {
  arguments.insert(arguments.begin(), path);
  std::vector<char*> words;
  for (auto& word : arguments) words.push_back(word.data());
  words.push_back(nullptr);
  int ends[2];
  if (where == output_mode::terminal) {
    if (openpty(&ends[0], &ends[1], nullptr, nullptr, nullptr) != 0)
      throw std::runtime_error{"openpty"};
    fcntl(ends[0], F_SETFD, FD_CLOEXEC);
  } else if (pipe2(ends, O_CLOEXEC) != 0) {
    throw std::runtime_error{"pipe"};
  }
  pid_ = fork();
  if (pid_ == 0) {
    if (where == output_mode::terminal) {
      login_tty(ends[1]);
    } else {
      dup2(ends[1], STDOUT_FILENO);
      dup2(ends[1], STDERR_FILENO);
    }
    execv(path.c_str(), words.data());
    _exit(127);
  }
  close(ends[1]);
  output_end_ = understudy::owned_socket{ends[0]};
}

program::~program() {
  if (pid_ <= 0) return;
  kill(pid_, SIGKILL);
  waitpid(pid_, nullptr, 0);
}

bool program::fill(milliseconds limit) {
  if (!output_end_ || !readable(output_end_.get(), limit)) return false;
  char bytes[4096];
  auto got = read(output_end_.get(), bytes, sizeof bytes);
  if (got <= 0) {
    output_end_ = {};
    return false;
  }
  lines_.buffer().append(bytes, static_cast<std::size_t>(got));
  output_.append(bytes, static_cast<std::size_t>(got));
  return true;
}

std::optional<std::string> program::line_with(const std::string& text, milliseconds limit) {
  do {
    while (auto line = lines_.next())
      if (line->find(text) != std::string::npos) return line;
  } while (fill(limit));
  return std::nullopt;
}

void program::signal(int number) const {
  kill(pid_, number);
}

int program::wait(milliseconds limit) {
  while (fill(limit)) {
  }
  if (!wait_for_process_exit(pid_, limit))
    throw std::runtime_error{"the program does not end:\n" + output_};
  waitpid(pid_, &status_, 0);
  pid_ = -1;
  return WIFEXITED(status_) ? WEXITSTATUS(status_) : -WTERMSIG(status_);
}

run_result run(const std::string& path, std::vector<std::string> arguments) {
  program p{path, std::move(arguments)};
  auto code = p.wait();
  return {code, p.output()};
}

temporary_directory::temporary_directory() {
  auto pattern = (std::filesystem::temp_directory_path() / "understudy-test-XXXXXX").string();
  if (mkdtemp(pattern.data()) == nullptr) throw std::runtime_error{"mkdtemp " + pattern};
  path_ = pattern;
}

temporary_directory::~temporary_directory() {
  std::error_code ignored;
  std::filesystem::remove_all(path_, ignored);
}

// All sockets stay bound until the function returns, so the kernel cannot assign a port twice.
bool wait_for_process_exit(pid_t pid, milliseconds limit) {
  understudy::owned_socket process{static_cast<int>(syscall(SYS_pidfd_open, pid, 0))};
  return !process || readable(process.get(), limit);
}

}  // namespace test
