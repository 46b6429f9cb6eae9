#pragma once
/// Parses, compares and joins text. Unlike <cctype> and strtol(), nothing depends on the locale.

#include <charconv>
#include <optional>
#include <string_view>
#include <type_traits>

namespace understudy {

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
