#pragma once
/// The identity for which a request is made, as a handler sees it.

#include <understudy/error.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <memory>
#include <optional>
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
  /// When the login ends that app::authenticate has returned, or that was passed to serve(). Its
  /// HTTP watches then end too. A handler does not see this time.
  std::optional<std::chrono::system_clock::time_point> expires_at = {};

  /// Returns true if there is neither a name nor a group. A call on behalf of such a caller has
  /// none either.
  bool is_anonymous() const { return name.empty() && groups.empty(); }
  /// Returns true if `group` is one of the groups.
  bool is_in(std::string_view group) const {
    return std::find(groups.begin(), groups.end(), group) != groups.end();
  }
  /// Compares all members.
  friend bool operator==(const principal&, const principal&) = default;
};

/// @internal Checks that `named` can be the caller of a request. The name and each group are 1 to
///   256 bytes of UTF-8, without commas, control characters and spaces at the ends. There are at
///   most 64 groups, of at most 4,096 bytes together.
status validate_principal(const principal& named);

}  // namespace understudy
