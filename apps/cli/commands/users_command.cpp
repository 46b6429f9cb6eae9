// The `users` subcommand, which edits the text of the users, wherever that text is stored.
#include "apps/cli/commands/common.hpp"
#include "apps/cli/commands/table.hpp"
#include "runtime/config/toml_file.hpp"
#include "runtime/posix/atomic_file.hpp"
#include "runtime/posix/socket.hpp"
#include "runtime/users/user_table.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <fcntl.h>
#include <filesystem>
#include <sys/file.h>
#include <thread>
#include <unistd.h>

namespace understudy {

namespace {

void print_users(const user_table& users) {
  text_table rows{{"USER", "ROLE", "SECRETS", "IMPERSONATE", "GROUPS", "PREFIXES"}};
  for (const auto& [name, entry] : users.users())
    rows.push_back({name, name_of(entry.role), std::to_string(entry.secret_hashes.size()),
                    entry.may_impersonate ? "yes" : "no",
                    entry.groups.empty() ? "-" : fmt::format("{}", fmt::join(entry.groups, ",")),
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
  auto entry = action == "add" ? user{name} : *existing;
  if (action != "add") users.remove(name);
  if (action == "remove") {
    users.revoke_certificates(
        name, std::chrono::system_clock::now().time_since_epoch() / std::chrono::milliseconds{1});
    return "removed the user " + name;
  }
  auto& hashes = entry.secret_hashes;
  std::string report = "removed the older secret of " + name;
  if (action == "add" || action == "set") {
    entry.role = parse_user_role(options.role).value_or(user_role::none);
    entry.prefixes = options.prefixes;
    entry.groups = options.groups;
    entry.may_impersonate = options.may_impersonate;
  }
  if (action == "set") {
    report = "changed the rights of " + name;
  } else if (action == "retire") {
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

/// Returns the mistake in the command line, or an empty string.
std::string usage_problem(const users_options& options) {
  const auto& action = options.action;
  const bool takes_role = action == "add" || action == "set";
  if (options.name.empty() != (action == "list" || action == "export"))
    return "usage: users list|export, or users add|set|remove|rotate|retire NAME";
  if (takes_role && options.role.empty()) return "name the role: --role read|write|operate";
  if (!takes_role && (!options.role.empty() || !options.prefixes.empty() ||
                      !options.groups.empty() || options.may_impersonate))
    return "--role, --prefix, --group and --impersonate are valid only with add and set";
  return {};
}

}  // namespace

int run_users_command(const users_options& options, const text_store& store) {
  if (const auto problem = usage_problem(options); !problem.empty()) return usage_error(problem);
  for (int attempt = 1;; ++attempt) {
    const auto text = store.load();
    auto users = text ? user_table::parse(*text, options.file.empty() ? "the users" : options.file)
                      : text.error();
    if (!users)
      return report_failure(users.error().text, options.file.empty() ? exit_failed : exit_usage);
    if (options.action == "list") print_users(*users);
    if (options.action == "export") print_document(users->to_toml());
    if (options.name.empty()) return exit_ok;
    const bool had_operator = users->has_operator();
    const auto report = change_users(*users, options);
    if (!report) return usage_error(report.error().text);
    if (had_operator && !users->has_operator() && !options.force)
      return usage_error(
          options.name +
          " is the last user with the role operate; add another operator first, or pass --force");
    const auto saved = store.save(users->to_toml());
    if (saved) {
      print_document(*report);
      return exit_ok;
    }
    if (saved.error().code != errc::overloaded || attempt == 30)
      return report_failure(saved.error().text);
    std::this_thread::sleep_for(std::chrono::milliseconds{10 * attempt});
  }
}

int run_users_command(const users_options& options) {
  const auto path = std::filesystem::weakly_canonical(std::filesystem::absolute(options.file));
  // The lock keeps concurrent commands from losing each other's changes. Some network file systems
  // cannot lock a directory, and the command then proceeds without the lock.
  const owned_socket directory{::open(path.parent_path().c_str(), O_RDONLY | O_CLOEXEC)};
  (void)::flock(directory.get(), LOCK_EX);
  const bool is_new = options.action == "add" && !std::filesystem::exists(path);
  return run_users_command(options,
                           {[&] { return is_new ? std::string{} : load_text(options.file); },
                            [&](const std::string& text) { return write_atomically(path, text); }});
}

}  // namespace understudy
