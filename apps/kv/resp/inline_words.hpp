#pragma once
/// The words of an inline command's line, unquoted in place. Double quotes know \n \r \t \b \a,
/// \xHH and \ before any other character; single quotes know \' only. A closing quote must be
/// followed by a space or the end. A zero byte ends the line. Pure.

#include <cstddef>
#include <span>

namespace kv {

/// One word being unquoted: reads from `at`, writes to `word_end` <= `at`.
struct inline_reader {
  std::span<char> line;
  std::size_t position = 0;
  std::size_t word_end = 0;

  /// Moves to the next word; false at the end of the line.
  bool skip_whitespace();
  /// Reads one word; false: its quotes are not balanced.
  bool read();

 private:
  bool has_more() const { return position < line.size() && line[position] != '\0'; }
  void put(char c) { line[word_end++] = c; }
  bool read_quoted(char quote);
  void read_escape();
};

/// Calls each(word) for every word. False: unbalanced quotes.
template <class OnWord>
bool split_inline(std::span<char> line, OnWord&& on_word) {
  inline_reader reader{line};
  while (reader.skip_whitespace()) {
    const auto start = reader.position;
    if (!reader.read()) return false;
    on_word(std::span<const char>{line.data() + start, reader.word_end - start});
  }
  return true;
}

}  // namespace kv
