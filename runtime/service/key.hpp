#pragma once
/// Keys that are made of several parts, say a user and a thing of that user.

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

/// "ann/shoes" of "ann" and "shoes". Other parts never give the same key, as they would if they
/// were only joined: "a/b" and "c" give "a\/b/c", "a" and "b/c" give "a/b\/c".
template <class First, class... Rest>
std::string composite_key(const First& first, const Rest&... rest) {
  std::string key;
  detail::append_component(key, first);
  ((key += '/', detail::append_component(key, rest)), ...);
  return key;
}

}  // namespace understudy
