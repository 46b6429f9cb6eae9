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
#include <type_traits>
#include <utility>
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

  /// Returns true if there is neither a name nor a group, as for a visitor.
  bool is_anonymous() const { return name.empty() && groups.empty(); }
  /// Returns true if `group` is one of the groups.
  bool is_in(std::string_view group) const {
    return std::find(groups.begin(), groups.end(), group) != groups.end();
  }
  /// Compares all members.
  friend bool operator==(const principal&, const principal&) = default;
};

/// The value of `on_behalf_of`. The default names nobody, so that the call is the caller's own.
///
/// An assigned principal or optional names an end user. An empty optional, like a principal without
/// a name, stands for a visitor, so that the result of a failed login never gets the rights of the
/// program. Only `= {}` and reset() return to the default.
class named_end_user : public std::optional<principal> {
 public:
  named_end_user() = default;
  /// Names `named`, which may stand in braces.
  named_end_user(principal named) : optional(std::move(named)) {}
  /// Takes a std::optional, or whatever else initializes one.
  template <class Login>
  requires(std::is_constructible_v<std::optional<principal>, Login> &&
           !std::is_same_v<std::remove_cvref_t<Login>, named_end_user>)
      named_end_user(Login&& login)
      : optional(std::optional<principal>(std::forward<Login>(login)).value_or(principal{})) {}

  /// Returns true if both name the same end user, or nobody.
  friend bool operator==(const named_end_user& left, const named_end_user& right) {
    return left.has_value() == right.has_value() && (!left || *left == *right);
  }
};

/// @internal Checks that `named` can be the caller of a request. The name and each group are 1 to
///   256 bytes of UTF-8, without commas, control characters and spaces at the ends. There are at
///   most 64 groups, of at most 4,096 bytes together.
status validate_principal(const principal& named);

}  // namespace understudy
