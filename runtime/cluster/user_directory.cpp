#include "runtime/cluster/user_directory.hpp"

#include "runtime/config/toml_file.hpp"

#include <sys/stat.h>

namespace understudy {

namespace {

constexpr std::uint64_t logged_denials_max = 10;

std::string contents_or_error(const result<std::string>& contents) {
  return contents ? *contents : contents.error().text;
}

/// Returns the time of the last change of `file` on this machine, or 0. Unlike the modification
/// time, this time does not travel with a copy, so a restored older file counts as a new change.
std::int64_t change_time_ms(const std::string& file) {
  struct stat facts {};
  if (::stat(file.c_str(), &facts) != 0) return 0;
  return std::int64_t{facts.st_ctim.tv_sec} * 1000 + facts.st_ctim.tv_nsec / 1'000'000;
}

}  // namespace

result<std::shared_ptr<user_directory>> user_directory::open(const cluster_config& cluster,
                                                             std::shared_ptr<const view_cell> views,
                                                             std::shared_ptr<log_sink> log,
                                                             std::shared_ptr<metrics> registry) {
  const auto anonymous = parse_user_role(cluster.anonymous);
  if (cluster.users.empty() && anonymous.value_or(user_role::operate) == user_role::operate)
    return std::shared_ptr<user_directory>{};
  std::shared_ptr<user_directory> directory{new user_directory};
  if (cluster.uses_published_users)
    directory->views_ = std::move(views);
  else
    directory->file_ = cluster.users;
  directory->source_name_ = directory->views_ ? "the cluster view" : cluster.users;
  directory->own_file_.changed_at_ms = change_time_ms(directory->file_);
  directory->anonymous_ = anonymous.value_or(user_role::none);
  directory->log_ = std::move(log);
  directory->is_rejected_ = registry->make_gauge("understudy_users_file_rejected",
                                                 "1 while the users file is unreadable or invalid");
  directory->registry_ = std::move(registry);
  const auto contents = directory->read_source();
  if (!contents)
    return failure{errc::invalid_config,
                   contents.error().text + "; create the users file with `users add`"};
  if (const auto adopted = directory->adopt(contents); !adopted) return adopted.error();
  return directory;
}

std::shared_ptr<const user_table> user_directory::current() const {
  const std::lock_guard lock{mutex_};
  return table_;
}

published_users user_directory::own_file() const {
  const std::lock_guard lock{mutex_};
  return own_file_;
}

result<std::string> user_directory::read_source() const {
  if (views_) return views_->current()->users.text;
  return file_.empty() ? std::string{} : load_text(file_);
}

void user_directory::reload() {
  recent_denials_ = 0;
  // The time is read first, so that earlier contents never get the time of a later change.
  const auto changed_at_ms = change_time_ms(file_);
  const auto contents = read_source();
  const auto previous = std::exchange(last_read_, contents_or_error(contents));
  if (last_read_ != previous && !views_) return;
  if (last_read_ != last_adopted_) {
    const auto adopted = adopt(contents);
    is_rejected_.set(adopted ? 0 : 1);
    log_->write(severity::event,
                adopted ? "reloaded the users from " + source_name_
                        : adopted.error().text + "; the previous users stay in effect");
  }
  const std::lock_guard lock{mutex_};
  if (is_adopted_) own_file_.changed_at_ms = changed_at_ms;
}

status user_directory::adopt(const result<std::string>& contents) {
  last_adopted_ = contents_or_error(contents);
  is_adopted_ = false;
  if (!contents) return contents.error();
  // A failed copy or a full disk leaves an empty file, which would remove every user.
  if (current() && (*contents).empty())
    return failure{errc::invalid_config, source_name_ + " is empty; copy the users file again"};
  auto parsed = user_table::parse(*contents, source_name_, anonymous_);
  if (!parsed) return parsed.error();
  auto text = file_.empty() ? std::string{} : parsed->to_toml();
  is_adopted_ = true;
  const std::lock_guard lock{mutex_};
  table_ = std::make_shared<const user_table>(std::move(*parsed));
  own_file_.text = std::move(text);
  return done{};
}

void user_directory::report(denial reason, const char* protocol, const std::string& peer,
                            const std::string& user) const {
  constexpr const char* names[] = {"login_required", "login_failed", "not_permitted"};
  const char* name = names[static_cast<std::size_t>(reason)];
  registry_
      ->make_counter("understudy_access_denied_total", "Refused logins and requests of clients",
                     {{"protocol", protocol}, {"reason", name}})
      .add();
  // Many clients try a request before they log in, so a missing login is only counted.
  if (reason == denial::login_required || ++recent_denials_ > logged_denials_max) return;
  log_->write(severity::warning, "access_denied",
              {{"reason", name},
               {"protocol", protocol},
               {"client", peer},
               {"user", user.empty() ? "anonymous" : user}});
}

}  // namespace understudy
