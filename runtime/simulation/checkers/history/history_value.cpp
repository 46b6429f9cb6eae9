#include "runtime/simulation/checkers/history/history_value.hpp"

#include <fmt/format.h>

#include <charconv>
#include <cmath>

namespace understudy::checkers {

namespace {

/// The maximum number of bytes of a string that a message shows.
constexpr std::size_t quoted_bytes_max = 120;

/// Appends `from[begin, end)` to `to`. Escapes all bytes other than printable ASCII as \xNN, so
/// that a message stays on one line for any input.
void append_quoted(std::string& to, const std::string& from, std::size_t begin, std::size_t end) {
  for (auto i = begin; i < end; ++i) {
    const auto byte = static_cast<unsigned char>(from[i]);
    if (byte == '"' || byte == '\\') to += '\\';
    if (byte >= 0x20 && byte < 0x7f)
      to += from[i];
    else
      to += fmt::format("\\x{:02x}", byte);
  }
}

/// Returns `text` in quotes. Of a long text, shows only the beginning, the size and the end.
std::string quoted(const std::string& text) {
  std::string result = "\"";
  if (text.size() <= quoted_bytes_max) {
    append_quoted(result, text, 0, text.size());
  } else {
    append_quoted(result, text, 0, quoted_bytes_max / 2);
    result += "...(" + std::to_string(text.size()) + " bytes)...";
    append_quoted(result, text, text.size() - quoted_bytes_max / 2, text.size());
  }
  return result + "\"";
}

/// Returns the shortest text that reads back as `number`.
std::string format_double(double number) {
  char digits[32];
  const auto end = std::to_chars(std::begin(digits), std::end(digits), number);
  return {std::begin(digits), end.ptr};
}

struct text_visitor {
  std::string operator()(std::monostate) const { return "null"; }
  std::string operator()(std::int64_t number) const { return std::to_string(number); }
  std::string operator()(double number) const { return format_double(number); }
  std::string operator()(const std::string& text) const { return quoted(text); }
};

}  // namespace

std::string to_text(const history_value& v) {
  return std::visit(text_visitor{}, v);
}

history_value number_value(double number) {
  // Up to this magnitude, a double represents every integer exactly.
  constexpr double exact_max = 9007199254740992.0;  // 2^53
  if (std::fabs(number) <= exact_max && std::trunc(number) == number)
    return static_cast<std::int64_t>(number);
  return number;
}

}  // namespace understudy::checkers
