#pragma once
/// Parses, compares and joins text. Unlike <cctype> and strtol(), nothing depends on the locale.

#include <algorithm>
#include <charconv>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <vector>

namespace understudy {

constexpr char ascii_lower(char c) {
  return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
}
constexpr bool is_ascii_digit(char c) {
  return c >= '0' && c <= '9';
}
constexpr bool is_ascii_alnum(char c) {
  return is_ascii_digit(c) || (ascii_lower(c) >= 'a' && ascii_lower(c) <= 'z');
}

/// Returns true if `name` is not empty, and consists of a-z, 0-9 and `punctuation`.
inline bool is_plain_name(std::string_view name, std::string_view punctuation) {
  return !name.empty() && std::ranges::all_of(name, [punctuation](char c) {
    return (c >= 'a' && c <= 'z') || is_ascii_digit(c) ||
           punctuation.find(c) != std::string_view::npos;
  });
}

inline std::string to_lower(std::string_view text) {
  std::string lower{text};
  for (auto& c : lower) c = ascii_lower(c);
  return lower;
}

inline bool equals_ignoring_case(std::string_view a, std::string_view b) {
  return std::ranges::equal(a, b, [](char x, char y) { return ascii_lower(x) == ascii_lower(y); });
}

/// Joins names as in "a, b and c". `conjunction` stands before the last name.
inline std::string join_names(const std::vector<std::string>& names,
                              std::string_view conjunction = "and") {
  std::string text;
  for (std::size_t i = 0; i < names.size(); ++i) {
    const bool is_last = i + 1 == names.size();
    if (i > 0) text += is_last ? " " + std::string{conjunction} + " " : ", ";
    text += names[i];
  }
  return text;
}

/// Removes the number at the start of `text`, and returns it. Returns nullopt if there is none, or
/// if it does not fit the type. As in std::from_chars(), a number has no space, '+' or "0x".
template <class Number, int Base = 10>
std::optional<Number> take_number(std::string_view& text) {
  Number number{};
  std::from_chars_result parsed{};
  if constexpr (std::is_integral_v<Number>)
    parsed = std::from_chars(text.data(), text.data() + text.size(), number, Base);
  else
    parsed = std::from_chars(text.data(), text.data() + text.size(), number);
  text.remove_prefix(static_cast<std::size_t>(parsed.ptr - text.data()));
  return parsed.ec == std::errc{} ? std::optional{number} : std::nullopt;
}

/// Returns nullopt unless all of `text` is one number that fits the type.
template <class Number, int Base = 10>
std::optional<Number> parse_number(std::string_view text) {
  const auto number = take_number<Number, Base>(text);
  return text.empty() ? number : std::nullopt;
}

/// Returns the number at the start of `text`, or 0 if there is none that fits the type.
template <class Number, int Base = 10>
Number leading_number(std::string_view text) {
  return take_number<Number, Base>(text).value_or(Number{});
}

}  // namespace understudy
