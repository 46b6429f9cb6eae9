#pragma once
/// Glob matching with the syntax of Redis: *, ?, [a-z], [^a], and a backslash that escapes the next
/// character.

#include <string_view>

namespace kv {

/// Returns true if `pattern` matches all of `text`. Compares bytes, not encoded characters. Takes
/// O(pattern size * text size) time.
bool glob_match(std::string_view pattern, std::string_view text);

}  // namespace kv
