#pragma once
/// Finds source lines that would make two simulation runs with the same seed differ: real time,
/// real randomness, process and thread ids, and memory addresses. The rules are heuristic patterns
/// that assume clang-format's layout. tests/system/determinism checks the same property at run
/// time.

#include "tests/tidy/source_tree.hpp"

#include <string>
#include <vector>

namespace understudy::tidy {

/// Returns a finding "path:line: description" for each rule violation in `file`. The function
/// exempts no file, so the caller selects the files to check.
std::vector<std::string> nondeterminism_in(const source_file& file);

}  // namespace understudy::tidy
