#pragma once
/// Prints text tables with aligned columns.

#include <string>
#include <vector>

namespace understudy {

using text_table = std::vector<std::vector<std::string>>;

/// Prints `rows` to stdout. The last cell of a row is not padded and does not affect the column
/// widths.
void print(const text_table& rows);

}  // namespace understudy
