#pragma once
/// Writes lines to this process's stdout and stderr without blocking the caller. Lines wait in a
/// queue, and a thread writes them as fast as the reader (a terminal, a log collector, a pipe)
/// takes them.
///
/// Bounds: 1 MiB waits for each of the two. Beyond it lines are dropped and counted, and a line in
/// their place tells the count. While nobody reads at all (a pipe whose reader has ended) they are
/// dropped too. Lines of both come out in the order in which they were given, as long as both are
/// taken.

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

namespace understudy {

class line_output {
 public:
  enum class stream : unsigned char { out, err };
  /// Makes the line that tells how many were dropped.
  using drop_notice_function = std::function<std::string(std::uint64_t count)>;

  /// The one of this process, for all that log. It lives as long as one of them holds it; `tell` is
  /// that of the first.
  static std::shared_ptr<line_output> shared(const drop_notice_function& make_drop_notice);

  explicit line_output(drop_notice_function make_drop_notice);
  /// After flush().
  ~line_output();
  line_output(const line_output&) = delete;
  line_output& operator=(const line_output&) = delete;

  /// Never blocks. `line` ends with a line end.
  void write(stream to, std::string line);
  /// Waits until all is written, but no longer than a second. At the end of the process it is
  /// called for the shared one.
  void flush();

 private:
  struct state;
  std::shared_ptr<state> state_;
};

/// Whether stderr takes a few lines now. A child process that writes there would wait otherwise, or
/// be ended by SIGPIPE.
bool is_stderr_writable();

}  // namespace understudy
