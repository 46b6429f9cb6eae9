#include "runtime/node/settings/user_directory.hpp"

#include <algorithm>

namespace understudy {

namespace {

/// Returns true if `next`, which may be null, can certainly do everything that `previous` could.
bool keeps_rights(const user& previous, const user* next) {
  return next != nullptr && next->role >= previous.role && next->prefixes == previous.prefixes &&
         next->groups == previous.groups && next->may_impersonate >= previous.may_impersonate &&
         std::ranges::all_of(previous.secret_hashes, [next](const std::string& hash) {
           return std::ranges::count(next->secret_hashes, hash) > 0;
         });
}

bool keeps_all_rights(const user_table& previous, const user_table& next) {
  return keeps_rights(*previous.find({}), next.find({})) &&
         std::ranges::all_of(previous.users(), [&next](const auto& each) {
           return keeps_rights(each.second, next.find({each.first}));
         });
}

}  // namespace

user_role anonymous_role_of(const cluster_config& cluster) {
  return parse_user_role(cluster.anonymous)
      .value_or(cluster.users.empty() ? user_role::operate : user_role::none);
}

std::shared_ptr<const user_table> user_directory::current() const {
  const std::lock_guard lock{mutex_};
  return table_;
}

void user_directory::set_table(user_table next) {
  if (table_ ? !keeps_all_rights(*table_, next) : next.restricts_anonymous()) ++withdrawal_count_;
  table_ = std::make_shared<const user_table>(std::move(next));
}

void user_directory::replace(user_table next) {
  const std::lock_guard lock{mutex_};
  if (table_ || !next.users().empty() || next.restricts_anonymous()) set_table(std::move(next));
}

void user_directory::adopt_from_cluster(user_table next) {
  std::unique_lock lock{mutex_};
  has_cluster_users_ = true;
  lock.unlock();
  replace(std::move(next));
}

void user_directory::await_cluster(user_role anonymous) {
  const std::lock_guard lock{mutex_};
  if (!has_cluster_users_) set_table(user_table::pending(anonymous));
}

bool user_directory::may_log_denial() const {
  constexpr unsigned denials_per_second_max = 10;
  const auto now = clock_->now();
  const std::lock_guard lock{mutex_};
  if (now >= denials_reset_at_) {
    denials_reset_at_ = now + std::chrono::seconds{1};
    recent_denials_ = 0;
  }
  return ++recent_denials_ <= denials_per_second_max;
}

void user_directory::report(denial reason, const char* protocol, const std::string& peer,
                            const std::string& user) const {
  if (!registry_) return;
  constexpr const char* names[] = {"login_required", "login_failed", "not_permitted"};
  const char* name = names[static_cast<std::size_t>(reason)];
  registry_
      ->make_counter("understudy_access_denied_total", "Refused logins and requests of clients",
                     {{"protocol", protocol}, {"reason", name}})
      .add();
  // Many clients try a request before they log in, so a missing login is only counted.
  if (reason == denial::login_required || !may_log_denial()) return;
  log_->write(severity::warning, "access_denied",
              {{"reason", name},
               {"protocol", protocol},
               {"client", peer},
               {"user", user.empty() ? "anonymous" : user}});
}

}  // namespace understudy
