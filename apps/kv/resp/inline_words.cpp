#include "apps/kv/resp/inline_words.hpp"

#include "apps/kv/commands/numbers.hpp"
#include "runtime/core/strings.hpp"

namespace kv {

namespace {

char unescape(char c) {
  switch (c) {
    case 'n': return '\n';
    case 'r': return '\r';
    case 't': return '\t';
    case 'b': return '\b';
    case 'a': return '\a';
    default: return c;
  }
}

}  // namespace

bool inline_reader::skip_whitespace() {
  while (has_more() && is_space(line[position])) ++position;
  return has_more();
}

bool inline_reader::read() {
  word_end = position;
  while (has_more()) {
    const char c = line[position];
    // As in Redis, \v and \f are skipped before a word but do not end a word.
    if (c == ' ' || c == '\n' || c == '\r' || c == '\t') break;
    if (c == '"' || c == '\'') return read_quoted(c);
    put(c);
    ++position;
  }
  return true;
}

// Reads from the opening quote through the closing quote, which ends the word. Returns false if the
// closing quote is missing or is not followed by whitespace.
bool inline_reader::read_quoted(char quote) {
  ++position;
  while (has_more() && line[position] != quote) {
    if (line[position] == '\\' && position + 1 < line.size() && line[position + 1] != '\0') {
      if (quote == '"') {
        read_escape();
        continue;
      }
      if (line[position + 1] == '\'') ++position;
    }
    put(line[position++]);
  }
  if (!has_more()) return false;
  ++position;
  return !has_more() || is_space(line[position]);
}

void inline_reader::read_escape() {
  if (position + 3 < line.size() && line[position + 1] == 'x') {
    const std::string_view digits{&line[position + 2], 2};
    if (const auto byte = understudy::parse_number<unsigned char, 16>(digits)) {
      put(static_cast<char>(*byte));
      position += 4;
      return;
    }
  }
  put(unescape(line[position + 1]));
  position += 2;
}

}  // namespace kv
