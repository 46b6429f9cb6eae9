#pragma once
/// Writes log lines to stdout and stderr without blocking the caller. Lines are queued, and a
/// background thread writes the lines as fast as the reader (a terminal, log collector or pipe)
/// consumes the output.
///
/// Each stream queues at most 1 MiB. Further lines are dropped and later replaced by one line that
/// reports the number of dropped lines. Lines are also dropped while the stream has no reader, as
/// with a closed pipe. Lines keep their order across both streams as long as both streams are
/// writable.

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

namespace understudy {

class line_output {
 public:
  enum class stream : unsigned char { out, err };
  /// Formats the line that reports `count` dropped lines.
  using drop_notice_function = std::function<std::string(std::uint64_t count)>;

  /// Returns the process-wide line_output that all loggers share, which lives as long as any caller
  /// holds a reference. `make_drop_notice` formats the message about dropped log lines, and is used
  /// only if this call creates the object.
  static std::shared_ptr<line_output> shared(const drop_notice_function& make_drop_notice);

  /// If `out_descriptor` is not -1, the object takes ownership, and writes the stream `out` there.
  explicit line_output(drop_notice_function make_drop_notice, int out_descriptor = -1);
  /// Calls flush() and stops the writer thread.
  ~line_output();
  line_output(const line_output&) = delete;
  line_output& operator=(const line_output&) = delete;

  /// Queues `line`, which must end with a newline. Never blocks. A line with `on_lost` may use a
  /// reserve of 3 MiB. If such a line is dropped nevertheless, any thread calls `on_lost`.
  void write(stream to, std::string line, std::function<void()> on_lost = {});
  /// Waits up to one second until all queued lines are written. The shared instance is flushed
  /// automatically at process exit.
  void flush();

 private:
  struct state;
  std::shared_ptr<state> state_;
};

/// Returns true if stderr can accept a few lines without blocking. Otherwise, a child process that
/// writes to stderr would block or be terminated by SIGPIPE.
bool is_stderr_writable();

}  // namespace understudy
