#pragma once
/// Builds record keys from several components, such as a user name and an item name.

#include <concepts>
#include <string>
#include <string_view>

namespace understudy {

namespace detail {

inline void append_component(std::string& to, std::string_view component) {
  for (const char c : component) {
    if (c == '/' || c == '\\') to += '\\';
    to += c;
  }
}
inline void append_component(std::string& to, std::integral auto component) {
  to += std::to_string(component);
}
template <class Text>  // Cap'n Proto's Text::Reader
requires requires(const Text& text) {
  text.cStr();
}
void append_component(std::string& to, const Text& component) {
  append_component(to, std::string_view{component.begin(), component.size()});
}

}  // namespace detail

/// Joins strings and integers into one key, separated by '/'. Slashes and backslashes inside a
/// component are escaped, so different lists of strings never produce the same key.
///
/// @code
///   composite_key("ann", "shoes");  // ann/shoes
///   composite_key("a/b", "c");      // a\/b/c
///   composite_key("a", "b/c");      // a/b\/c
/// @endcode
template <class First, class... Rest>
std::string composite_key(const First& first, const Rest&... rest) {
  std::string key;
  detail::append_component(key, first);
  ((key += '/', detail::append_component(key, rest)), ...);
  return key;
}

}  // namespace understudy
