#include "runtime/core/users/share_holder.hpp"

#include <algorithm>

namespace understudy {

std::uint32_t share_id::user_of(std::string_view name) {
  return static_cast<std::uint32_t>(actor_key_of(name).value) | 1;
}

std::uint32_t share_id::end_user_of(std::string_view name, cluster_id cluster) {
  if (name.empty()) return visitors;
  const auto hash =
      actor_key_of(std::to_string(cluster.value).append(name)).value % (end_user_mask - visitors);
  return visitors + 1 + static_cast<std::uint32_t>(hash);
}

std::string share_holder::name() const {
  if (!end_user) return user;

  // No user has a name with a space or with parentheses.
  const auto own = end_user->empty() ? "(visitors)" : "(end user " + *end_user + ")";
  return user.empty() ? own : user + " " + own;
}

share_id share_holder::id(cluster_id cluster) const {
  return {share_id::user_of(user), end_user ? share_id::end_user_of(*end_user, cluster) : 0};
}

std::size_t room_in_share(std::size_t user_share, share_usage held, bool is_end_user) {
  const auto left_by_others = user_share - std::min(user_share, held.of_user - held.own);
  const auto share = is_end_user ? left_by_others - left_by_others / 4 : left_by_others;
  return share - std::min(share, held.own);
}

}  // namespace understudy
