#include "runtime/core/calls/principal.hpp"

#include "runtime/core/printable.hpp"

namespace understudy {

namespace {

constexpr std::size_t principal_name_bytes_max = 256;
constexpr std::size_t principal_groups_max = 64;
/// The limit on the names of all groups together.
constexpr std::size_t principal_group_bytes_max = 4096;

/// Returns true if `name` survives an HTTP header unchanged. A comma is excluded because a proxy
/// may join repeated headers with commas.
bool is_principal_name(std::string_view name) {
  if (name.empty() || name.size() > principal_name_bytes_max) return false;

  // HTTP drops the spaces around a header's value.
  if (name.front() == ' ' || name.back() == ' ') return false;
  return name.find(',') == name.npos && printable(name) == name;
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
  if (named.groups.size() > principal_groups_max || bytes > principal_group_bytes_max)
    return failure{errc::invalid_input,
                   "a caller has at most 64 groups, whose names have at most 4096 bytes together"};
  return done{};
}

}  // namespace understudy
