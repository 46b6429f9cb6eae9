#include "apps/cli/commands/table.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace understudy {

void print(const text_table& rows) {
  std::vector<std::size_t> widths;
  for (const auto& row : rows)
    for (std::size_t i = 0; i + 1 < row.size(); ++i) {
      widths.resize(std::max(widths.size(), i + 1));
      widths[i] = std::max(widths[i], printable(row[i]).size());
    }
  for (const auto& row : rows) {
    std::string line;
    for (std::size_t i = 0; i + 1 < row.size(); ++i)
      line += fmt::format("{:<{}}  ", printable(row[i]), widths[i]);
    print_line("{}{}", line, row.back());
  }
}

}  // namespace understudy
