#pragma once
/// Decides whose users file the cluster view contains: the file that was changed last on any node
/// (last-write-wins). A node that returns with an old file therefore undoes no revocation. The
/// functions are pure.

#include <understudy/error.hpp>

#include "runtime/cluster/cluster_view.hpp"

#include <string>

namespace understudy::metadata {

/// The maximum size of the published users. Every version of the view contains the whole text.
inline constexpr std::size_t published_users_bytes_max = 1u << 20;

/// Returns true if `next` should replace `current` at the cluster time `now_ms`.
bool supersedes(const published_users& next, const published_users& current, std::int64_t now_ms);

/// Stores `next` if it supersedes the users of `view`. Has the contract of apply_command() in
/// controller_rules.hpp. The reply is empty if the view has not changed.
result<std::string> update_users(cluster_view& view, published_users next, std::int64_t now_ms);

}  // namespace understudy::metadata
