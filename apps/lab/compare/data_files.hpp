#pragma once
/// Files of this folder that are data: fault plans, and what the page is made of. CMakeLists.txt
/// puts them into the library.

#include <string_view>

namespace understudy::compare {

/// The text of "split.toml", say. Throws std::out_of_range when there is no such file.
std::string_view data_file(std::string_view name);

}  // namespace understudy::compare
