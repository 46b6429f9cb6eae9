#pragma once
/// Helpers for tests that run a program as a child process and check the output and the exit code.

#include "actors/node/host/descriptors.hpp"
#include "apps/cli/launcher/child_process.hpp"

#include <chrono>
#include <optional>
#include <string>
#include <vector>

namespace test {

/// Selects whether a child process writes to a pipe or runs on a pseudo-terminal.
enum class output_mode { plain, terminal };

class program {
 public:
  /// Starts the program at `path`. `arguments` excludes argv[0]. The destructor kills the process.
  program(const std::string& path, std::vector<std::string> arguments,
          output_mode where = output_mode::plain);
  ~program();
  program(const program&) = delete;
  program& operator=(const program&) = delete;

  pid_t pid() const { return pid_; }
  /// Consumes output up to the next line that contains `text`, and returns that line. Returns
  /// nullopt if the output ends first or the process writes nothing for `limit`.
  std::optional<std::string> line_with(const std::string& text,
                                       std::chrono::milliseconds limit = std::chrono::seconds{30});
  void signal(int number) const;
  void close_terminal() { output_end_ = {}; }
  /// Reads the remaining output and waits for the process to exit. Returns the exit code, or the
  /// negated signal number. Throws on timeout.
  int wait(std::chrono::milliseconds limit = std::chrono::seconds{30});
  /// Returns all output (stdout and stderr) that has been read so far.
  const std::string& output() const { return output_; }

 private:
  bool fill(std::chrono::milliseconds limit);

  pid_t pid_ = -1;
  int status_ = 0;
  understudy::owned_socket output_end_;
  understudy::line_splitter lines_;
  std::string output_;
};

struct run_result {
  int code;
  std::string output;
};
/// Runs a program to completion and returns the exit code and the output.
run_result run(const std::string& path, std::vector<std::string> arguments);

/// A unique temporary directory that the destructor removes recursively.
class temporary_directory {
 public:
  temporary_directory();
  ~temporary_directory();
  const std::string& path() const { return path_; }

 private:
  std::string path_;
};

/// Waits for the process `pid` to exit. Returns false on timeout.
bool wait_for_process_exit(pid_t pid, std::chrono::milliseconds limit = std::chrono::seconds{30});

}  // namespace test
