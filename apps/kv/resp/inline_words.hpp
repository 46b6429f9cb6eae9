#pragma once
/// Splits the line of a Redis inline command into words, and unquotes the words in place.
///
/// Double quotes support the escapes \n, \r, \t, \b, \a and \xHH, and a backslash before any other
/// character yields that character. Single quotes support only \'. A closing quote must be followed
/// by whitespace or the end of the line. A zero byte ends the line.

#include <cstddef>
#include <span>

namespace kv {

/// Unquotes one word at a time. Reads at `position` and writes at `word_end`, which never exceeds
/// `position`.
struct inline_reader {
  std::span<char> line;
  std::size_t position = 0;
  std::size_t word_end = 0;

  /// Advances to the start of the next word. Returns false at the end of the line.
  bool skip_whitespace();
  /// Reads one word. Returns false if the word has unbalanced quotes.
  bool read();

 private:
  bool has_more() const { return position < line.size() && line[position] != '\0'; }
  void put(char c) { line[word_end++] = c; }
  bool read_quoted(char quote);
  void read_escape();
};

/// Calls `on_word(word)` for each word of `line`. Returns false if the line has unbalanced quotes.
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
