#pragma once
/// An incremental parser for Redis commands. The parser accepts RESP arrays of bulk strings and
/// inline commands (a line of words with Redis quoting), and does not rescan input that arrives in
/// several reads.
///
/// The parser owns no input. Arguments are views into the caller's buffer, and inline commands are
/// unquoted in place.
///
/// Error texts match Redis 7.0, and the parser accepts no input after an error. Size limits are
/// checked against the length that the client announces, before the bytes arrive.

#include "apps/kv/commands/commands.hpp"

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace kv {

class resp_parser {
 public:
  static constexpr std::size_t line_bytes_max = 64u << 10;
  static constexpr std::int64_t arguments_max = 1 << 20;
  /// The limits of a command from a client that must still log in, as in Redis.
  static constexpr std::int64_t unauthenticated_arguments_max = 10;
  static constexpr std::int64_t unauthenticated_bytes_max = 16 << 10;

  enum class result : std::uint8_t { command, incomplete, failed };

  explicit resp_parser(std::size_t command_bytes_max = limits::command_bytes)
      : bytes_max_(command_bytes_max) {}

  /// Parses up to the end of the next command. `input` must hold all received bytes that have not
  /// been consumed. After each call, the caller must remove consumed() bytes from the front of the
  /// input. If `unauthenticated` is true, the limits for a client without a login apply.
  result next(std::span<char> input, bool unauthenticated = false);
  std::size_t consumed() const { return consumed_; }

  /// Estimates the input size that the whole command needs, after next() has returned `incomplete`.
  /// Assumes that the remaining arguments are slightly larger than the average so far.
  std::size_t expected_size() const;

  /// Returns the number of arguments of the parsed command, which is at least 1. argument()
  /// requires the same `input` as the last call of next().
  std::size_t argument_count() const { return arguments_.size(); }
  std::string_view argument(std::span<const char> input, std::size_t i) const {
    return {input.data() + arguments_[i].offset, arguments_[i].size};
  }

  /// Returns the error text after next() has returned `failed`.
  const std::string& error() const { return error_; }

  /// Returns the memory for the positions of the arguments.
  std::size_t allocated_bytes() const { return arguments_.capacity() * sizeof(slice); }
  /// Frees the memory that a large command has used. Has no effect in the middle of a command.
  void shrink() {
    if (state_ != state::start) return;
    arguments_.clear();
    arguments_.shrink_to_fit();
  }

 private:
  enum class state : std::uint8_t { start, header, bulk, failed };
  struct slice {
    std::uint32_t offset;
    std::uint32_t size;
  };

  void begin_command();
  result parse_inline(std::span<char> input, bool& skipped);
  result parse_count(std::span<const char> input, bool& skipped);
  result parse_arguments(std::span<const char> input);
  result parse_header(std::span<const char> input);
  result finish_command();
  result fail(std::string text);
  /// Reads the line at `position_`, without the terminator. Returns false if the line is
  /// incomplete.
  bool read_line(std::span<const char> input, std::string_view& line);

  std::size_t bytes_max_;
  std::size_t consumed_ = 0;
  std::size_t start_ = 0;     ///< The offset at which the current command starts.
  std::size_t position_ = 0;  ///< The offset of the first unparsed byte.
  /// The offset up to which the parser has searched for a line terminator.
  std::size_t scanned_ = 0;
  std::size_t bulk_bytes_ = 0;
  std::int64_t remaining_arguments_ = 0;
  state state_ = state::start;
  bool unauthenticated_ = false;
  std::vector<slice> arguments_;
  std::string error_;
};

}  // namespace kv
