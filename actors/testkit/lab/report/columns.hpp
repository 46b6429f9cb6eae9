#pragma once
/// Descriptions of the columns of the comparison table, shared by the HTML report and `--help`.

#include <string>
#include <vector>

namespace understudy::compare {

struct column_info {
  std::string name;
  std::string description;
};

const std::vector<column_info>& column_descriptions();

}  // namespace understudy::compare
