#pragma once
/// A child process of the launcher, the CLI component that runs a local cluster. The child runs
/// the current executable.
///
/// The child has its own process group, so Ctrl-C reaches only the launcher, which then stops the
/// children in order. The child's stdin is /dev/null, and stdout and stderr share one pipe. The
/// child receives SIGTERM if the launcher dies. This class waits for and signals only the child's
/// own pid.

#include "actors/node/host/descriptors.hpp"

#include <optional>
#include <string>
#include <string_view>
#include <sys/types.h>
#include <vector>

namespace understudy {

class child_process {
 public:
  /// Starts the current executable with `arguments`, followed by "--ready-fd N".
  static child_process start(const std::vector<std::string>& arguments);

  child_process() = default;
  int output_fd() const { return output_.get(); }
  int ready_fd() const { return ready_.get(); }

  /// Appends the available output of the child to `out`. Returns false at the end of the output or
  /// on a read error. Does not block.
  bool read_output(std::string& out);
  /// Reads the readiness pipe. Returns true if the child has reported that it is ready.
  bool read_ready();
  void signal(int number) const;
  /// Returns the waitpid() status if the child has exited, otherwise nullopt. Does not block.
  std::optional<int> reap();

 private:
  pid_t pid_ = -1;
  owned_socket output_;
  owned_socket ready_;
};

/// Formats a waitpid() status, for example as "exit code 1" or "signal 9 (Killed)".
std::string describe_exit(int wait_status);

/// Splits a byte stream into lines of at most `line_max` bytes.
class line_splitter {
 public:
  static constexpr std::size_t line_max = 64u << 10;

  std::string& buffer() { return buffer_; }
  /// Removes and returns the next line without the newline, or nullopt if no complete line is
  /// buffered.
  std::optional<std::string> next();
  /// Removes and returns the unterminated rest of the buffer.
  std::string take_remainder() { return std::exchange(buffer_, {}); }

 private:
  std::string buffer_;
};

}  // namespace understudy
