#pragma once
/// Parses and formats numbers in the same way as Redis.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace kv {

/// Returns the same result as C's isspace in the "C" locale.
constexpr bool is_space(char c) {
  return c == ' ' || (c >= '\t' && c <= '\r');
}

/// Parses a decimal integer in canonical form. Returns nullopt for any other text, including
/// spaces, '+', "-0" and leading zeros.
std::optional<std::int64_t> parse_integer(std::string_view text);

/// Parses the whole text like C's strtold. Accepts infinities. Returns nullopt for NaN, values out
/// of range, leading spaces and malformed text.
std::optional<long double> parse_float(std::string_view text);

/// Formats `value` with at most 17 decimal places and no trailing zeros.
std::string format_float(long double value);

/// Parses a SCAN cursor like C's strtoull, but rejects leading spaces. An empty text yields 0.
/// Returns nullopt for an invalid cursor.
std::optional<std::uint64_t> parse_cursor(std::string_view text);

}  // namespace kv
