#include "runtime/core/mutants.hpp"

#include <cstdio>
#include <cstdlib>
#include <string_view>

// A normal build compiles none of the following code.
#ifdef UNDERSTUDY_MUTANTS

namespace understudy {

namespace {

bug selected_mutant() {
  const char* requested_name = std::getenv("UNDERSTUDY_MUTANT");
  if (requested_name == nullptr || *requested_name == '\0') return bug::none;
#define MUTANT(name, program, filter) \
  if (std::string_view{#name} == requested_name) return bug::name;
#include "runtime/core/mutants.def"
#undef MUTANT
  std::fprintf(stderr, "UNDERSTUDY_MUTANT: there is no mutant %s\n", requested_name);
  std::exit(2);
}

}  // namespace

bool mutant(bug id) {
  static const bug selected = selected_mutant();
  return selected == id;
}

}  // namespace understudy

#endif
