#pragma once
/// Mutation testing: deliberate bugs ("mutants") that can be enabled one at a time to prove that
/// the tests detect each bug.
///
/// In a normal build, mutant() is the constant false, so the compiler removes the bugs. A build
/// with -DUNDERSTUDY_MUTANTS=ON enables the bug named in the environment variable
/// UNDERSTUDY_MUTANT. Each mutant is placed in the code next to the rule that the mutant breaks.
/// mutants.def lists the mutants, each with the test that detects it.

namespace understudy {

enum class bug : unsigned short {
  none,
#define MUTANT(name, program, filter) name,
#include "runtime/core/mutants.def"
#undef MUTANT
};

#ifdef UNDERSTUDY_MUTANTS
/// Returns true if the bug `id` is enabled. An unknown name in UNDERSTUDY_MUTANT terminates the
/// program with exit code 2.
bool mutant(bug id);
#else
constexpr bool mutant(bug) {
  return false;
}
#endif

}  // namespace understudy
