#include "apps/cli/launcher/child_process.hpp"

#include <cerrno>
#include <csignal>
#include <cstring>
#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <system_error>
#include <unistd.h>

namespace understudy {

namespace {

constexpr int child_ready_fd = 3;
constexpr std::size_t read_chunk_bytes = 16384;

/// Creates a non-blocking, close-on-exec pipe. Returns the read end and the write end.
std::pair<owned_socket, owned_socket> make_pipe() {
  int ends[2] = {-1, -1};
  if (pipe2(ends, O_CLOEXEC | O_NONBLOCK) != 0)
    throw std::system_error{errno, std::generic_category(), "pipe"};
  return {owned_socket{ends[0]}, owned_socket{ends[1]}};
}

[[noreturn]] void fail_in_child(const char* step) {
  const char* reason = std::strerror(errno);
  for (const char* text : {step, ": ", reason, "\n"})
    if (write(STDERR_FILENO, text, std::strlen(text)) < 0) break;
  _exit(127);
}

// Runs between fork and exec, and must therefore make only system calls.
[[noreturn]] void exec_child(char* const* arguments, pid_t parent, int output, int ready) {
  setpgid(0, 0);
  prctl(PR_SET_PDEATHSIG, SIGTERM);
  if (getppid() != parent) _exit(127);
  int null = open("/dev/null", O_RDONLY | O_CLOEXEC);
  if (null < 0 || dup2(null, STDIN_FILENO) < 0) fail_in_child("stdin");
  // dup2 clears close-on-exec only if the two descriptors differ, so first move `ready` above the
  // target descriptor.
  int moved_fd = fcntl(ready, F_DUPFD_CLOEXEC, child_ready_fd + 1);
  if (moved_fd < 0 || dup2(output, STDOUT_FILENO) < 0 || dup2(output, STDERR_FILENO) < 0 ||
      dup2(moved_fd, child_ready_fd) < 0)
    fail_in_child("dup2");
  fcntl(STDOUT_FILENO, F_SETFL, 0);  // Make the child's writes blocking.
  sigset_t none;
  sigemptyset(&none);
  sigprocmask(SIG_SETMASK, &none, nullptr);
  execv("/proc/self/exe", arguments);
  fail_in_child("exec");
}

}  // namespace

child_process child_process::start(const std::vector<std::string>& arguments) {
  auto argv = arguments;
  argv.insert(argv.end(), {"--ready-fd", std::to_string(child_ready_fd)});
  std::vector<char*> pointers;
  for (auto& word : argv) pointers.push_back(word.data());
  pointers.push_back(nullptr);
  auto [output, output_end] = make_pipe();
  auto [ready, ready_end] = make_pipe();
  auto parent = getpid();
  child_process child;
  child.pid_ = fork();
  if (child.pid_ == 0) exec_child(pointers.data(), parent, output_end.get(), ready_end.get());
  if (child.pid_ < 0) throw std::system_error{errno, std::generic_category(), "fork"};
  child.output_ = std::move(output);
  child.ready_ = std::move(ready);
  return child;
}

bool child_process::read_output(std::string& out) {
  auto size = out.size();
  out.resize(size + read_chunk_bytes);
  auto bytes_read = read(output_.get(), out.data() + size, read_chunk_bytes);
  out.resize(size + static_cast<std::size_t>(bytes_read > 0 ? bytes_read : 0));
  return bytes_read > 0 || (bytes_read < 0 && errno == EAGAIN);
}

bool child_process::read_ready() {
  char byte = 0;
  return read(ready_.get(), &byte, 1) == 1;
}

void child_process::signal(int number) const {
  if (pid_ > 0) kill(pid_, number);
}

std::optional<int> child_process::reap() {
  int status = 0;
  if (pid_ <= 0 || waitpid(pid_, &status, WNOHANG) != pid_) return std::nullopt;
  pid_ = -1;
  return status;
}

std::string describe_exit(int wait_status) {
  if (WIFSIGNALED(wait_status)) return signal_text(WTERMSIG(wait_status));
  return "exit code " + std::to_string(WEXITSTATUS(wait_status));
}

std::optional<std::string> line_splitter::next() {
  auto end = buffer_.find('\n');
  if (end == std::string::npos && buffer_.size() < line_max) return std::nullopt;
  auto length = std::min(end, line_max);
  auto line = buffer_.substr(0, length);
  buffer_.erase(0, length == end ? length + 1 : length);
  return line;
}

}  // namespace understudy
