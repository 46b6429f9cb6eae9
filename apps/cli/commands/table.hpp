#pragma once
/// Prints lines, and tables with aligned columns. Control characters are escaped, because the text
/// may come from a client, as in the reason for a dead letter.

#include "runtime/printable.hpp"

#include <fmt/format.h>

#include <string>
#include <utility>
#include <vector>

namespace understudy {

/// Prints one line to stdout, and appends the line feed.
template <class... Args>
void print_line(fmt::format_string<Args...> format, Args&&... args) {
  fmt::print("{}\n", printable(fmt::format(format, std::forward<Args>(args)...)));
}

using text_table = std::vector<std::vector<std::string>>;

/// Prints `rows` to stdout. The last cell of a row is not padded and does not affect the column
/// widths.
void print(const text_table& rows);

}  // namespace understudy
