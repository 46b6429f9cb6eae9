#pragma once
/// Access to the data files that CMakeLists.txt embeds in the compare library: the built-in fault
/// plans and the assets of the HTML report.

#include <string_view>

namespace understudy::compare {

/// Returns the contents of an embedded file, such as "faults/split.toml". Throws std::out_of_range
/// if no file has that name.
std::string_view data_file(std::string_view name);

}  // namespace understudy::compare
