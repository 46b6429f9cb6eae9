#pragma once
/// The switch for the deliberate bugs that mutants.py inserts into a copy of the sources.

#include <cstdlib>
#include <string_view>

namespace understudy {

/// Returns true if the environment variable UNDERSTUDY_MUTANT selects the bug `name`.
inline bool mutant(std::string_view name) {
  static const char* const selected = std::getenv("UNDERSTUDY_MUTANT");
  return selected != nullptr && name == selected;
}

}  // namespace understudy
