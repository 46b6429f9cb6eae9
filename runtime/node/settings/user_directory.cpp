#include "runtime/node/settings/user_directory.hpp"

#include <algorithm>

namespace understudy {

namespace {

/// Returns true if `next`, which may be null, can certainly do everything that `previous` could.
bool keeps_rights(const user& previous, const user* next) {
  if (next == nullptr) return false;
  const bool keeps_role =
      next->role >= previous.role && next->may_impersonate >= previous.may_impersonate;
  const bool keeps_scope = next->prefixes == previous.prefixes && next->groups == previous.groups;
  return keeps_role && keeps_scope && next->has_all_secrets_of(previous);
}

bool keeps_all_rights(const user_table& previous, const user_table& next) {
  // The empty login finds the rights of anonymous clients.
  return keeps_rights(*previous.find({}), next.find({})) &&
         std::ranges::all_of(previous.users(), [&next](const auto& each) {
           return keeps_rights(each.second, next.find({each.first}));
         });
}

}  // namespace

std::shared_ptr<const user_table> user_directory::current() const {
  const std::lock_guard lock{mutex_};
  return table_;
}

void user_directory::set_table(user_table next) {
  // Without a table, every client has had all rights.
  const bool withdraws_rights =
      table_ ? !keeps_all_rights(*table_, next) : next.restricts_anonymous();
  if (withdraws_rights) ++withdrawal_count_;
  table_ = std::make_shared<const user_table>(std::move(next));
}

void user_directory::replace(user_table next) {
  const std::lock_guard lock{mutex_};
  // A node that has never restricted anybody stays without a table.
  const bool is_open = next.users().empty() && !next.restricts_anonymous();
  if (table_ || !is_open) set_table(std::move(next));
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
  ++recent_denials_;
  return recent_denials_ <= denials_per_second_max;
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

void user_directory::report_failed_hook(const std::string& peer, const std::string& text) const {
  if (log_ && may_log_denial())
    log_->write(severity::error, "authenticate_failed", {{"client", peer}, {"reason", text}});
}

}  // namespace understudy
