#pragma once
/// What the columns of a comparison mean, for people: the same words on the page and in --help.

#include <string>
#include <vector>

namespace understudy::compare {

struct column_info {
  std::string name;
  std::string description;
};

const std::vector<column_info>& column_descriptions();

}  // namespace understudy::compare
