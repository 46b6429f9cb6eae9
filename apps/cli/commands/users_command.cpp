// The `users` subcommand, which edits a users file and contacts no node.
#include "apps/cli/commands/common.hpp"
#include "apps/cli/commands/table.hpp"
#include "runtime/config/toml_file.hpp"
#include "runtime/posix/atomic_file.hpp"
#include "runtime/posix/socket.hpp"
#include "runtime/users/user_table.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <fcntl.h>
#include <filesystem>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

namespace understudy {

namespace {

void print_users(const user_table& users) {
  text_table rows{{"USER", "ROLE", "SECRETS", "PREFIXES"}};
  for (const auto& [name, entry] : users.users())
    rows.push_back({name, name_of(entry.role), std::to_string(entry.secret_hashes.size()),
                    entry.prefixes.empty() ? "(all keys)"
                                           : fmt::format("{}", fmt::join(entry.prefixes, " "))});
  print(rows);
}

/// Applies the action of `options` to `users`. Returns the text to print once the file is written.
result<std::string> change_users(user_table& users, const users_options& options) {
  const auto& name = options.name;
  const auto& action = options.action;
  const auto* existing = users.find({name});
  if (action != "add" && existing == nullptr)
    return failure{errc::not_found, "there is no user " + name + "; run `users list`"};
  auto entry = action == "add" ? user{name, parse_user_role(options.role).value_or(user_role::none),
                                      options.prefixes}
                               : *existing;
  if (action != "add") users.remove(name);
  if (action == "remove") return "removed the user " + name;
  auto& hashes = entry.secret_hashes;
  std::string report = "removed the older secret of " + name;
  if (action == "retire") {
    if (hashes.size() < 2)
      return failure{errc::invalid_input, name + " has no older secret; run `users rotate` first"};
    hashes.erase(hashes.begin());
  } else {
    const auto secret = generate_secret();
    hashes.push_back(hash_secret(secret));
    report = "the new secret of " + name + ", which cannot be shown again:\n" + secret;
  }
  if (const auto added = users.add(std::move(entry)); !added) return added.error();
  return report;
}

}  // namespace

int run_users_command(users_options options,
                      const std::function<result<cluster_config>()>& load_cluster) {
  if (options.file.empty()) {
    auto cluster = load_cluster();
    if (!cluster) return usage_error(cluster.error().text);
    if (cluster->users.empty())
      return usage_error(cluster->file + ": cluster.users: missing; set this key, or pass --file");
    options.file = cluster->users;
  }
  const bool adds = options.action == "add";
  if (options.name.empty() != (options.action == "list"))
    return usage_error("usage: users list, or users add|remove|rotate|retire NAME");
  if (adds && options.role.empty()) return usage_error("name the role: --role read|write|operate");
  if (!adds && !(options.role.empty() && options.prefixes.empty()))
    return usage_error("--role and --prefix are valid only with add; edit " + options.file +
                       " to change the rights of a user");
  const auto path = std::filesystem::weakly_canonical(std::filesystem::absolute(options.file));
  // The lock keeps concurrent commands from losing each other's changes. Some network file systems
  // cannot lock a directory, and the command then proceeds without the lock.
  const owned_socket directory{::open(path.parent_path().c_str(), O_RDONLY | O_CLOEXEC)};
  (void)::flock(directory.get(), LOCK_EX);
  const auto text =
      adds && !std::filesystem::exists(path) ? std::string{} : load_text(options.file);
  auto users = text ? user_table::parse(*text, options.file) : text.error();
  if (!users) return usage_error(users.error().text);
  if (options.action == "list") {
    print_users(*users);
    return exit_ok;
  }
  const auto report = change_users(*users, options);
  if (!report) return usage_error(options.file + ": " + report.error().text);
  if (const auto written = write_atomically(path, users->to_toml()); !written)
    return report_failure(written.error().text);
  const auto operates = [](const auto& each) { return each.second.role == user_role::operate; };
  if (options.action == "remove" && std::ranges::none_of(users->users(), operates))
    fmt::print(stderr, "warning: no user has the role operate; add one with `users add`\n");
  fmt::print("{}\n", *report);
  return exit_ok;
}

}  // namespace understudy
