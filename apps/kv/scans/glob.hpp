#pragma once
/// Glob matching with the syntax of Redis: *, ?, [a-z], [^a], and a backslash that escapes the next
/// character.
///
/// A match can take (pattern size * text size) steps, and the client chooses both sizes. All
/// matches of one command therefore share a budget of steps. A step reads one byte of the pattern.

#include <cstddef>
#include <string_view>

namespace kv {

class glob_matcher {
 public:
  static constexpr std::size_t pattern_bytes_max = 1024;
  /// The steps of one command. Each match adds `steps_per_text_byte` for each byte of its text, so
  /// that an ordinary pattern never fails, however long the texts are.
  static constexpr std::size_t steps_max = 8u << 20;
  static constexpr std::size_t steps_per_text_byte = 4;

  /// Returns true if `pattern` matches all of `text`. Compares bytes, not encoded characters.
  /// Returns false if this or an earlier match has exceeded a limit; see error().
  bool matches(std::string_view pattern, std::string_view text);

  /// Returns the Redis error for the limit that a match has exceeded, or null.
  const char* error() const { return error_; }
  /// Returns the steps of all matches so far.
  std::size_t steps() const { return steps_; }

 private:
  std::size_t steps_ = 0;
  std::size_t allowed_steps_ = steps_max;
  const char* error_ = nullptr;
};

}  // namespace kv
