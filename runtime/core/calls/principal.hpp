#pragma once
/// The identity for which a request is made, as an entity's handler sees it.

#include <understudy/error.hpp>

#include <algorithm>
#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

/// Who has made a request: an authenticated user, or the end user for whom a trusted program acts
/// (impersonation, as in Kubernetes).
struct principal {
  /// The name of the user or end user. Empty for an anonymous client and for the program itself.
  std::string name = {};
  /// The groups to which the user or end user belongs.
  std::vector<std::string> groups = {};

  /// Returns true if `group` is one of the groups.
  bool is_in(std::string_view group) const {
    return std::find(groups.begin(), groups.end(), group) != groups.end();
  }
  /// Compares the names and the lists of groups.
  friend bool operator==(const principal&, const principal&) = default;
};

/// @internal Checks that `named` can be the caller of a request. The name and each group are 1 to
///   256 bytes of UTF-8, without commas, control characters and spaces at the ends. There are at
///   most 64 groups, of at most 4,096 bytes together.
status validate_principal(const principal& named);

}  // namespace understudy
