#include "runtime/live/users_file.hpp"

#include "runtime/config_file/shared_settings.hpp"
#include "runtime/core/config/toml_file.hpp"
#include "runtime/node/settings/user_directory.hpp"

#include <utility>

namespace understudy {

namespace {

/// Returns a text that changes whenever the outcome of reading the file changes.
std::string contents_or_error(const result<std::string>& contents) {
  return contents ? *contents : contents.error().text;
}

}  // namespace

users_file::users_file(const cluster_config& cluster, const node_context& node)
    : node_(node),
      path_(cluster.users),
      anonymous_(anonymous_role_of(cluster)),
      is_rejected_(node.metrics->make_gauge("understudy_users_file_rejected",
                                            "1 while the users file is unreadable or invalid")) {}

status users_file::load() {
  const auto contents = load_text(path_);
  if (contents) return adopt(contents);
  return failure{errc::invalid_config,
                 contents.error().text + "; create the users file with `users add`"};
}

void users_file::reload() {
  const auto contents = load_text(path_);

  // Wait until two reads agree, because the file may be half written. Act only once on each change.
  const auto previous = std::exchange(last_read_, contents_or_error(contents));
  if (last_read_ != previous || last_read_ == last_adopted_) return;

  // A failed copy or a full disk leaves an empty file, which would remove every user.
  const auto adopted =
      adopt(last_read_.empty()
                ? failure{errc::invalid_config, path_ + " is empty; copy the users file again"}
                : contents);
  last_adopted_ = last_read_;

  is_rejected_.set(adopted ? 0 : 1);
  node_.ports.log->write(severity::event,
                         adopted ? "reloaded the users from " + path_
                                 : adopted.error().text + "; the previous users stay in effect");
}

status users_file::adopt(const result<std::string>& contents) {
  if (!contents) return contents.error();
  last_adopted_ = *contents;
  auto parsed = user_table::parse(*contents, path_, anonymous_);
  if (!parsed) return parsed.error();
  node_.access.users->replace(std::move(*parsed));
  return done{};
}

}  // namespace understudy
