// Blanks the comments and literals of C++ source text, so that the rules see only code.
#include "tests/tidy/source_tree.hpp"

#include <algorithm>
#include <cctype>

namespace understudy::tidy {

namespace {

/// Replaces the range [at, end) with spaces, except for newlines.
void blank(std::string& text, std::size_t at, std::size_t end) {
  for (; at < std::min(end, text.size()); ++at)
    if (text[at] != '\n') text[at] = ' ';
}

std::size_t after(std::string_view text, std::string_view needle, std::size_t from) {
  const auto at = text.find(needle, from);
  return at == std::string_view::npos ? text.size() : at + needle.size();
}

/// Returns the position after the closing quote of the literal that starts at `at`.
std::size_t literal_end(std::string_view text, std::size_t at) {
  const char quote = text[at];
  for (++at; at < text.size() && text[at] != quote && text[at] != '\n'; ++at)
    if (text[at] == '\\') ++at;
  return at + 1;
}

std::size_t raw_literal_end(std::string_view text, std::size_t quote) {
  const auto open = text.find('(', quote);
  if (open == std::string_view::npos) return text.size();
  const auto close = ")" + std::string{text.substr(quote + 1, open - quote - 1)} + "\"";
  return after(text, close, open);
}

bool part_of_word(std::string_view text, std::size_t at) {
  return at > 0 && (std::isalnum(static_cast<unsigned char>(text[at - 1])) != 0);
}

/// Returns the position after the comment or literal that starts at `at`, or `at` if neither starts
/// there.
std::size_t skipped_end(std::string_view text, std::size_t at) {
  const auto rest = text.substr(at);
  if (rest.starts_with("//")) return std::min(text.find('\n', at), text.size());
  if (rest.starts_with("/*")) return after(text, "*/", at + 2);
  if (rest.starts_with("R\"")) return raw_literal_end(text, at + 1);
  if (rest.starts_with('"')) return literal_end(text, at);
  // Skips digit separators, as in 1'000.
  if (rest.starts_with('\'') && !part_of_word(text, at)) return literal_end(text, at);
  return at;
}

enum class scope { open, function, block };

}  // namespace

std::string blank_comments_and_literals(std::string_view text) {
  std::string code{text};
  for (std::size_t at = 0; at < text.size();) {
    const auto end = skipped_end(text, at);
    blank(code, at, end);
    at = std::max(end, at + 1);
  }
  return code;
}

}  // namespace understudy::tidy
