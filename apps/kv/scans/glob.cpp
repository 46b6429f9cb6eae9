#include "apps/kv/scans/glob.hpp"

#include <algorithm>

namespace kv {

namespace {

struct element {
  bool matches;
  std::size_t next;  ///< The index of the next pattern element.
};

// Matches `c` against a character class. `index` points behind the '['. An unclosed class extends
// to the end of the pattern. Ranges compare signed bytes, and the bounds may be in either order.
element match_class(std::string_view pattern, std::size_t index, char c) {
  const bool negated = index < pattern.size() && pattern[index] == '^';
  if (negated) ++index;
  bool found = false;
  while (index < pattern.size() && pattern[index] != ']') {
    const auto remaining = pattern.size() - index;
    if (remaining >= 2 && pattern[index] == '\\') {
      found |= pattern[index + 1] == c;
      index += 2;
    } else if (remaining >= 3 && pattern[index + 1] == '-') {
      const auto [low, high] = std::minmax(
          {static_cast<signed char>(pattern[index]), static_cast<signed char>(pattern[index + 2])});
      const auto value = static_cast<signed char>(c);
      found |= value >= low && value <= high;
      index += 3;
    } else {
      found |= pattern[index] == c;
      ++index;
    }
  }
  return {found != negated, std::min(index + 1, pattern.size())};
}

// Matches `c` against the pattern element at `index`, which must not be '*'.
element match_one(std::string_view pattern, std::size_t index, char c) {
  switch (pattern[index]) {
    case '?': return {true, index + 1};
    case '[': return match_class(pattern, index + 1, c);
    case '\\':
      if (index + 1 < pattern.size()) ++index;
      return {pattern[index] == c, index + 1};
    default: return {pattern[index] == c, index + 1};
  }
}

}  // namespace

bool glob_matcher::matches(std::string_view pattern, std::string_view text) {
  if (pattern.size() > pattern_bytes_max) error_ = "ERR a pattern is limited to 1024 bytes";
  if (error_ != nullptr) return false;
  allowed_steps_ += steps_per_text_byte * text.size();
  if (text.empty()) return pattern.empty();  // As in Redis, "*" does not match an empty text.
  constexpr auto none = std::string_view::npos;
  std::size_t index = 0;
  std::size_t position = 0;
  std::size_t after_star = none;  // Only the most recent '*' needs backtracking.
  std::size_t star_position = 0;
  while (position < text.size()) {
    if (steps_ >= allowed_steps_) {
      error_ = "ERR matching the pattern takes more than 8388608 steps: use a simpler pattern";
      return false;
    }
    if (index < pattern.size() && pattern[index] == '*') {
      after_star = ++index;
      star_position = position;
      ++steps_;
      continue;
    }
    const auto step =
        index < pattern.size() ? match_one(pattern, index, text[position]) : element{false, index};
    steps_ += std::max<std::size_t>(step.next - index, 1);
    if (step.matches) {
      index = step.next;
      ++position;
    } else if (after_star != none) {
      index = after_star;
      position = ++star_position;
    } else {
      return false;
    }
  }
  while (index < pattern.size() && pattern[index] == '*') {
    ++index;
    ++steps_;
  }
  return index == pattern.size();
}

}  // namespace kv
