// The `users` subcommand, which edits the text of the users, wherever that text is stored.
#include "apps/cli/commands/cluster/users_command.hpp"

#include "apps/cli/command_table.hpp"
#include "apps/cli/commands/cluster/settings_command.hpp"
#include "apps/cli/commands/cluster_target.hpp"
#include "apps/cli/commands/table.hpp"
#include "runtime/core/config/toml_file.hpp"
#include "runtime/core/transport/socket.hpp"
#include "runtime/core/users/user_table.hpp"
#include "runtime/live/posix/atomic_file.hpp"
#include "runtime/live/posix/live_clock.hpp"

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

/// Changes the rights of `entry` that `options` name, and no others.
void change_rights(user& entry, const users_options& options) {
  entry.role = parse_user_role(options.role).value_or(entry.role);
  if (options.allows_all_keys || !options.prefixes.empty()) entry.prefixes = options.prefixes;
  if (options.drops_groups || !options.groups.empty()) entry.groups = options.groups;
  if (options.grants_impersonation) entry.may_impersonate = true;
  if (options.withdraws_impersonation) entry.may_impersonate = false;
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
  change_rights(entry, options);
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

/// Adds the options that `add` and `set` share.
void add_rights_options(CLI::App* action, users_options& options) {
  action->add_option("--role", options.role, "The user's role")
      ->check(CLI::IsMember({"monitor", "read", "write", "operate"}));
  auto* prefix =
      action->add_option("--prefix", options.prefixes, "Limit the user to keys with this prefix")
          ->allow_extra_args(false);
  action->add_flag("--all-keys", options.allows_all_keys, "Limit the user to no prefix")
      ->excludes(prefix);
  action->add_option("--group", options.groups, "A group that handlers see")
      ->allow_extra_args(false);
  action->add_flag("--impersonate", options.grants_impersonation,
                   "Allow the user to act for any end user and group");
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
    const auto text = revise_users(*previous, wanted, wall_clock_ms(), options.force);
    return text ? write_atomically(path, *text) : text.error();
  };
  return run_users_command(options, {[&] { return previous; }, save});
}

CLI::App* add_users_command(command_parser& parser, users_options& options) {
  auto* command =
      parser.add_command_with_actions("users", "List or change the users", options.action);
  parser.add_action(command, "list", "Print the users with their rights");
  parser.add_action(command, "export", "Print a users file");
  auto* add = parser.add_action(command, "add", "Add a user, and print the secret");
  auto* set = parser.add_action(command, "set", "Change the named rights of a user");
  auto* remove = parser.add_action(command, "remove", "Remove a user");
  auto* rotate = parser.add_action(command, "rotate", "Add a second secret, and print it");
  auto* retire = parser.add_action(command, "retire", "Remove the older of two secrets");
  for (auto* each : {add, set, remove, rotate, retire})
    each->add_option("NAME", options.name, "The name of the user")->required();
  add_rights_options(add, options);
  add->get_option("--role")->required();
  add_rights_options(set, options);
  set->add_flag("--no-groups", options.drops_groups, "Take the user out of all groups")
      ->excludes("--group");
  set->add_flag("--no-impersonate", options.withdraws_impersonation, "Withdraw --impersonate")
      ->excludes("--impersonate");
  parser.require(set, "name a right to change, as with --role or --prefix", [set] {
    const auto rights = {"--role",      "--prefix",      "--all-keys",      "--group",
                         "--no-groups", "--impersonate", "--no-impersonate"};
    return std::ranges::any_of(rights, [set](const char* each) { return set->count(each) > 0; });
  });
  for (auto* each : {set, remove})
    each->add_flag("--force", options.force, "Allow taking away the last operator");
  for (auto* each : parser.actions_of(command))
    each->add_option("--file", options.file, "Use only this users file, and not the cluster");
  command->footer(
      "add and rotate print a new secret on the last line. After rotate, both secrets are\n"
      "valid until retire removes the older secret. export prints a users file.\n"
      "The other commands log in with the secret in the file UNDERSTUDY_SECRET_FILE.");
  return command;
}

void define_users_command(const cli_context& context) {
  auto& parser = context.parser;
  const auto options = std::make_shared<users_options>();
  auto* command = add_users_command(parser, *options);
  const auto target = std::make_shared<cluster_target>(context, command);
  add_data_option(command, options->data);
  for (auto* action : command_parser::actions_of(command))
    action->get_option("--file")->excludes("--admin", "--data");
  parser.set_handler(command, [&context, options, target] {
    if (!options->file.empty()) return run_users_command(*options);
    const bool only_grants = options->action == "add" || options->action == "rotate";
    const store_options users{
        .is_users = true, .is_forced = options->force, .withdraws_rights = !only_grants};
    if (!options->data.empty()) {
      const auto store = offline_store(context.application, options->data, users);
      if (!store) return report_failure(store.error().text);
      return run_users_command(*options, *store);
    }
    return target->with_cluster([&](const discovered_cluster& found) {
      return run_users_command(*options, cluster_store(found, users));
    });
  });
}

}  // namespace understudy
