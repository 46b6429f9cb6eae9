#include "actors/cluster/users_rules.hpp"

#include "runtime/mutants.hpp"

namespace understudy::metadata {

namespace {

/// A change that lies further in the future was recorded under a wrong clock, and must not block
/// the changes that follow.
constexpr std::int64_t future_change_ms_max = 60'000;

}  // namespace

bool supersedes(const published_users& next, const published_users& current, std::int64_t now_ms) {
  if (next.text.empty() || next.text == current.text) return false;
  if (mutant(bug::older_users_published)) return true;
  const auto trusted_time_ms = [now_ms](const published_users& users) {
    return users.changed_at_ms > now_ms + future_change_ms_max ? 0 : users.changed_at_ms;
  };
  return current.text.empty() || trusted_time_ms(next) > trusted_time_ms(current);
}

result<std::string> update_users(cluster_view& view, published_users next, std::int64_t now_ms) {
  if (next.text.size() + next.publisher.size() > published_users_bytes_max)
    return failure{errc::invalid_config, "the users exceed 1 MiB; use fewer or shorter prefixes"};
  if (!supersedes(next, view.users, now_ms)) return std::string{};
  view.users = std::move(next);
  return std::string{"stored"};
}

}  // namespace understudy::metadata
