// The `users` subcommand, which edits the text of the users, wherever that text is stored.
#include "apps/cli/commands/common.hpp"
#include "apps/cli/commands/table.hpp"
#include "runtime/core/config/toml_file.hpp"
#include "runtime/core/transport/socket.hpp"
#include "runtime/core/users/user_table.hpp"
#include "runtime/live/posix/atomic_file.hpp"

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

std::string rights_text(const user& entry) {
  auto text = name_of(entry.role) +
              (entry.prefixes.empty()
                   ? " for all keys"
                   : fmt::format(" for the prefixes {}", fmt::join(entry.prefixes, " ")));
  if (!entry.groups.empty()) text += fmt::format("; groups {}", fmt::join(entry.groups, ","));
  return entry.may_impersonate ? text + "; may impersonate" : text;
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
  if (action == "remove") return "removed the user " + name;
  const auto previous_rights = rights_text(entry);
  auto& hashes = entry.secret_hashes;
  std::string report = "removed the older secret of " + name;
  if (action == "add" || action == "set") {
    entry.role = parse_user_role(options.role).value_or(user_role::none);
    entry.prefixes = options.prefixes;
    entry.groups = options.groups;
    entry.may_impersonate = options.may_impersonate;
  }
  if (action == "set") {
    report = fmt::format("changed the rights of {}\n  before: {}\n  now:    {}", name,
                         previous_rights, rights_text(entry));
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

}  // namespace

int run_users_command(const users_options& options, const text_store& store) {
  for (int attempt = 1;; ++attempt) {
    const auto text = store.load();
    auto users = text ? user_table::parse(*text, options.file.empty() ? "the users" : options.file)
                      : text.error();
    if (!users)
      return report_failure(users.error().text, options.file.empty() ? exit_failed : exit_usage);
    if (options.action == "list") print_users(*users);
    if (options.action == "export") print_document(users->to_toml());
    if (options.name.empty()) return exit_ok;
    const auto report = change_users(*users, options);
    if (!report) return usage_error(report.error().text);
    const auto saved = store.save(users->to_toml());
    if (saved) {
      if (!options.file.empty() && options.action != "add")
        print_line("only in the file {}:", options.file);
      print_document(*report);
      return exit_ok;
    }
    if (saved.error().code == errc::not_permitted) return usage_error(saved.error().text);
    if (saved.error().code != errc::conflict || attempt == 30)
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
  const auto previous = is_new ? std::string{} : load_text(options.file);
  const auto save = [&](const std::string& wanted) {
    const auto text = revise_users(*previous, wanted, command_time_ms(), options.force);
    return text ? write_atomically(path, *text) : text.error();
  };
  return run_users_command(options, {[&] { return previous; }, save});
}

}  // namespace understudy
