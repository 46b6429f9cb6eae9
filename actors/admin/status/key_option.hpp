#pragma once
/// Writes the key of an entity as an option that an operator can paste into a shell. A client has
/// chosen the key, so an unquoted `x$(rm *)` would run on the operator's machine.

#include "runtime/core/printable.hpp"
#include "runtime/core/strings.hpp"

#include <algorithm>
#include <string>
#include <string_view>

namespace understudy {

/// Returns " --key KEY" with the quotes that the key needs, or an empty string for an empty key.
inline std::string key_option(std::string_view key) {
  const auto is_plain = [](char c) {
    return is_ascii_alnum(c) || c == ':' || c == '_' || c == '-' || c == '.';
  };
  if (key.empty()) return {};
  if (key.front() != '-' && std::ranges::all_of(key, is_plain)) return " --key " + std::string{key};
  const bool has_controls = printable(key) != key;  // Only $'...' can spell them.
  std::string text = has_controls ? " --key=$'" : " --key='";
  for (const char c : key)
    if (c == '\'')
      text += has_controls ? "\\x27" : "'\\''";
    else
      text.append(c == '\\' && has_controls ? 2 : 1, c);
  return printable(text) + '\'';
}

}  // namespace understudy
