#pragma once
/// Buffers the launcher's stdout, so that a slow terminal or pipe blocks neither the launcher nor
/// the child processes.
///
/// Lines that would grow the buffer beyond `buffer_bytes_max` are dropped, and the number of
/// dropped lines is printed later.

#include <cstddef>
#include <string>
#include <string_view>

namespace understudy {

class terminal {
 public:
  static constexpr std::size_t buffer_bytes_max = 1u << 20;

  void print_line(std::string_view text);
  /// Returns true if output is buffered, in which case the caller should poll stdout for POLLOUT.
  bool has_pending_output() const { return !buffer_.empty(); }
  /// Writes as much buffered output as possible without blocking. Call only after poll() reports
  /// stdout as writable.
  void write_some();

 private:
  std::string buffer_;
  std::size_t dropped_ = 0;
};

}  // namespace understudy
