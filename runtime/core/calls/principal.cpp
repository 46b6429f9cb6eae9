#include "runtime/core/calls/principal.hpp"

#include "runtime/core/printable.hpp"

namespace understudy {

namespace {

/// Returns true if `name` survives an HTTP header unchanged. A comma is excluded because a proxy
/// may join repeated headers with commas.
bool is_principal_name(std::string_view name) {
  return !name.empty() && name.size() <= 256 && name.front() != ' ' && name.back() != ' ' &&
         name.find(',') == name.npos && printable(name) == name;
}

}  // namespace

status validate_principal(const principal& named) {
  constexpr const char* rule =
      " must be 1 to 256 bytes of UTF-8, without commas, control characters and spaces at the ends";
  if (!is_principal_name(named.name))
    return failure{errc::invalid_input, std::string{"the caller's name"} + rule};
  std::size_t bytes = 0;
  for (const auto& group : named.groups) {
    if (!is_principal_name(group))
      return failure{errc::invalid_input, std::string{"the name of a group"} + rule};
    bytes += group.size();
  }
  if (named.groups.size() > 64 || bytes > 4096)
    return failure{errc::invalid_input,
                   "a caller has at most 64 groups, whose names have at most 4096 bytes together"};
  return done{};
}

}  // namespace understudy
