#pragma once
/// Prints tables with aligned columns.

#include "apps/cli/output.hpp"

#include <string>
#include <vector>

namespace understudy {

using text_table = std::vector<std::vector<std::string>>;

/// Prints `rows` to stdout. The last cell of a row is not padded and does not affect the column
/// widths.
void print(const text_table& rows);

}  // namespace understudy
