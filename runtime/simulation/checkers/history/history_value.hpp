#pragma once
/// The values that operations in a history read and write.

#include <cstddef>
#include <cstdint>
#include <string>
#include <variant>

namespace understudy::checkers {

/// Null (std::monostate), a number or a string. Two values are equal only if the values have the
/// same type. The file readers store a whole number as an integer, so 1.0 equals 1.
using history_value = std::variant<std::monostate, std::int64_t, double, std::string>;

/// Formats `v` in a JSON-like notation for messages, such as null, 3, 0.5 or "text". Omits the
/// middle of strings that are longer than 120 bytes.
std::string to_text(const history_value& v);

/// Converts `number` to a history value. A whole number with a magnitude of at most 2^53 becomes an
/// integer, and any other number stays a double.
history_value number_value(double number);

/// Returns true if `v` is null.
inline bool is_null(const history_value& v) {
  return v.index() == 0;
}

}  // namespace understudy::checkers
