#pragma once
/// Prints the output of all commands. A text may come from a client, a file or another node, as
/// the reason for a dead letter does, so print_text() escapes every control character.

#include "runtime/core/printable.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cstdio>
#include <string>
#include <string_view>
#include <utility>

namespace understudy {

/// Prints `text` with its control characters escaped, and then the literal `controls` unchanged.
inline void print_text(std::FILE* stream, std::string_view text, const char* controls = "\n") {
  const auto escaped = printable(text) + controls;
  // Nothing could report a failure of stderr, but a failure of stdout must end the command.
  if (stream == stderr)
    std::fputs(escaped.c_str(), stream);
  else
    fmt::print(stream, "{}", escaped);
}

/// Prints one line to `stream`, and appends the line feed.
template <class... Args>
void print_line(std::FILE* stream, fmt::format_string<Args...> format, Args&&... args) {
  print_text(stream, fmt::format(format, std::forward<Args>(args)...));
}

/// Prints one line to stdout, and appends the line feed.
template <class... Args>
void print_line(fmt::format_string<Args...> format, Args&&... args) {
  print_text(stdout, fmt::format(format, std::forward<Args>(args)...));
}

/// Prints the lines of `text`. Escapes the other control characters in the way of JSON and TOML, so
/// that such a document keeps its meaning.
inline void print_document(std::string_view text, std::FILE* stream = stdout) {
  std::string line;
  while (!text.empty()) {
    const auto next = first_character(text);
    const auto bytes = text.substr(0, std::max<std::size_t>(next.size, 1));
    if (bytes == "\n")
      print_text(stream, std::exchange(line, {}));
    else if (next.size != 0 && next.is_control())
      line += fmt::format("\\u{:04x}", static_cast<unsigned>(next.code_point));
    else
      line += bytes;
    text.remove_prefix(bytes.size());
  }
  if (!line.empty()) print_text(stream, line);
}

}  // namespace understudy
