#pragma once
/// The settings that decide who may use a node's client ports. All functions are pure.

#include "runtime/core/users/user_table.hpp"

#include <string>
#include <vector>

namespace understudy {

struct access_rules {
  user_role anonymous = user_role::none;  ///< The role of the clients that have not logged in.
  std::vector<std::string> http_hosts = {};
  std::vector<std::string> http_origins = {};
  bool allows_plain_text = false;  ///< The key `insecure`.
  bool has_users = false;          ///< True if the key `users` is set.

  friend bool operator==(const access_rules&, const access_rules&) = default;
};

/// Returns the rules of the shared settings `text`, whose other keys need not be valid. If the
/// rules themselves are invalid, returns the strictest ones.
access_rules access_rules_of(const std::string& text);

/// Returns `x` with only the role, the hosts and the origins that `y` allows too.
access_rules stricter_of(access_rules x, const access_rules& y);

}  // namespace understudy
