#include "runtime/node/settings/file_edits.hpp"

#include <algorithm>
#include <optional>

namespace understudy {

namespace {

using word_list = std::vector<std::string>;

bool is_listed(const word_list& words, const std::string& word) {
  return std::ranges::find(words, word) != words.end();
}

/// Removes the words from `granted` that `before` has and `after` lacks. Returns true if there were
/// any.
bool withdraw_words(word_list& granted, const word_list& before, const word_list& after) {
  const auto is_withdrawn = [&](const std::string& each) {
    return is_listed(before, each) && !is_listed(after, each);
  };
  return std::erase_if(granted, is_withdrawn) > 0;
}

/// Lowers `granted` to `after` if that is less than `before`. Returns true if `granted` has
/// changed.
template <class Right>
bool withdraw_right(Right& granted, Right before, Right after) {
  if (after >= before || after >= granted) return false;
  granted = after;
  return true;
}

// -- The keys of [cluster]

/// Takes from `granted` what the edit withdraws, and returns the keys by which it does.
word_list withdraw_rules(access_rules& granted, const access_rules& before,
                         const access_rules& after) {
  word_list keys;
  const bool adds_users = after.has_users && !before.has_users && !granted.has_users;
  if (adds_users) {
    granted.has_users = true;
    keys.emplace_back("users");
  }
  if (withdraw_right(granted.anonymous, before.anonymous, after.anonymous) && !adds_users)
    keys.emplace_back("anonymous");
  if (withdraw_words(granted.http_hosts, before.http_hosts, after.http_hosts))
    keys.emplace_back("http_hosts");
  if (withdraw_words(granted.http_origins, before.http_origins, after.http_origins))
    keys.emplace_back("http_origins");
  if (withdraw_right(granted.allows_plain_text, before.allows_plain_text, after.allows_plain_text))
    keys.emplace_back("insecure");
  return keys;
}

// -- One user

/// Returns the prefixes of `entry`, in which the empty prefix stands for all keys.
word_list scope_of(const user& entry) {
  return entry.prefixes.empty() ? word_list{""} : entry.prefixes;
}

bool covers(const word_list& scope, const std::string& prefix) {
  return std::ranges::any_of(scope, [&](const auto& each) { return prefix.starts_with(each); });
}

/// Returns the scope `granted` without the keys that `before` covers and `after` does not.
word_list narrowed_scope(const word_list& granted, const word_list& before,
                         const word_list& after) {
  word_list scope;
  for (const auto& prefix : granted) {
    const auto is_withdrawn_part = [&](const std::string& each) {
      return !covers(after, each) && (each.starts_with(prefix) || prefix.starts_with(each));
    };
    if (covers(after, prefix) || std::ranges::none_of(before, is_withdrawn_part)) {
      scope.push_back(prefix);
      continue;
    }
    // Prefixes cannot express "all keys but these", so only what the file names remains.
    for (const auto& each : after)
      if (each.starts_with(prefix) && !is_listed(scope, each)) scope.push_back(each);
  }
  return scope;
}

/// Returns `granted` without what the edit withdraws, or nullopt if no key remains.
std::optional<user> narrowed_user(user granted, const user& before, const user& after) {
  const auto scope = narrowed_scope(scope_of(granted), scope_of(before), scope_of(after));
  if (scope.empty()) return std::nullopt;
  if (!is_listed(scope, "")) {
    granted.prefixes = scope;
    granted.role = std::min(granted.role, user_role::write);  // An operator has no prefixes.
  }
  withdraw_right(granted.role, before.role, after.role);
  withdraw_right(granted.may_impersonate, before.may_impersonate, after.may_impersonate);
  withdraw_words(granted.groups, before.groups, after.groups);
  withdraw_words(granted.secret_hashes, before.secret_hashes, after.secret_hashes);
  return granted;
}

/// Returns `word` as one argument for a POSIX shell.
std::string shell_word(const std::string& word) {
  std::string text = "'";
  for (const char c : word) {
    if (c == '\'')
      text += "'\\''";
    else
      text += c;
  }
  return text + "'";
}

std::string users_step(const std::string& action, const std::string& name,
                       const std::string& options = {}) {
  return "run `users " + action + " " + name + options + "`";
}

/// Returns the steps after which the cluster grants `wanted` in place of `granted`.
word_list steps_to_narrow(const user& granted, const user& wanted) {
  word_list steps;
  const auto& secrets = granted.secret_hashes;
  if (wanted.secret_hashes != secrets) {
    // The command `retire` removes the older of two secrets.
    if (secrets.size() == 2) steps.push_back(users_step("retire", granted.name));
    if (!is_listed(wanted.secret_hashes, secrets.back())) {
      steps.push_back(users_step("rotate", granted.name));
      steps.push_back(users_step("retire", granted.name));
    }
  }

  // The rights come last, because the user may be the operator who runs the steps.
  if (wanted.has_same_rights(granted)) return steps;
  auto options = std::string{" --role "} + name_of(wanted.role);
  for (const auto& each : wanted.prefixes) options += " --prefix=" + shell_word(each);
  for (const auto& each : wanted.groups) options += " --group=" + shell_word(each);
  if (wanted.groups.empty() && !granted.groups.empty()) options += " --no-groups";
  if (wanted.may_impersonate != granted.may_impersonate) options += " --no-impersonate";
  steps.push_back(users_step("set", granted.name, options));
  return steps;
}

// -- All users

std::int64_t revoked_until(const user_table& users, const std::string& name) {
  const auto found = users.revocations().find(name);
  return found == users.revocations().end() ? 0 : found->second;
}

/// Takes from the user `name` in `granted` what the edit withdraws. Returns the steps that apply
/// this part of the edit, which are empty if the cluster grants nothing of it.
word_list withdraw_from_user(const std::string& name, user_table& granted, const user_table& before,
                             const user_table& after) {
  if (!granted.users().contains(name)) return {};
  const auto previous = granted.users().at(name);
  granted.remove(name);
  std::optional<user> remaining;
  if (after.users().contains(name))
    remaining = narrowed_user(previous, before.users().at(name), after.users().at(name));
  // A monitor has no prefixes, so such an edit also grants a right, which only the cluster can do.
  if (remaining && remaining->role == user_role::monitor && !remaining->prefixes.empty())
    return {users_step("set", name, " --role monitor --all-keys")};
  if (!remaining || !granted.add(*remaining)) return {users_step("remove", name)};

  // Only the removal of a user revokes certificates.
  const auto until_ms = revoked_until(after, name);
  if (until_ms > revoked_until(before, name) && until_ms > revoked_until(granted, name)) {
    granted.revoke_certificates(name, until_ms);
    return {users_step("remove", name), "add " + name + " again"};
  }
  return steps_to_narrow(previous, *remaining);
}

/// Takes from `granted` what the edit withdraws, and records that in `out`. Returns the users of
/// the file `after`, with those of `before` wherever the cluster lags behind.
user_table withdraw_users(user_table& granted, const user_table& before, const user_table& after,
                          edited_access& out) {
  user_table settled;
  for (const auto& [name, entry] : before.users()) {
    const auto steps = withdraw_from_user(name, granted, before, after);
    if (steps.empty()) continue;
    out.stricter_users.push_back(name);
    out.steps.insert(out.steps.end(), steps.begin(), steps.end());
    (void)settled.add(entry);
  }
  for (const auto& [name, entry] : after.users())
    if (!is_listed(out.stricter_users, name)) (void)settled.add(entry);
  for (const auto& [name, entry] : settled.users()) {
    const auto until_ms = revoked_until(is_listed(out.stricter_users, name) ? before : after, name);
    if (until_ms != 0) settled.revoke_certificates(name, until_ms);
  }
  return settled;
}

/// Adds the users of `after` to `granted`, with only the secrets that `before` lacks. An older
/// secret may be one that the cluster has withdrawn.
void add_new_logins(user_table& granted, const user_table& before, const user_table& after) {
  for (auto [name, entry] : after.users()) {
    if (const auto* known = before.find({name}))
      withdraw_words(entry.secret_hashes, known->secret_hashes, {});
    if (entry.secret_hashes.empty()) continue;
    granted.remove(name);
    (void)granted.add(std::move(entry));
  }
}

/// Returns the step that gives the cluster an operator, if it needs one before the other steps.
/// `granted` has the logins of add_new_logins().
std::optional<std::string> step_for_operator(const user_table& granted, bool adds_users) {
  if (!granted.has_operator())
    return "run `users add NAME --role operate` at another node, or with `--data DIR` while this "
           "node is stopped";
  // `settings apply` brings the users of a file that newly asks for logins.
  if (adds_users) return std::nullopt;
  const auto first = std::ranges::find(granted.users(), user_role::operate,
                                       [](const auto& each) { return each.second.role; });
  return users_step("add", first->first, " --role operate");
}

}  // namespace

edited_access apply_file_edit(const file_edit& edit, const access_texts& cluster,
                              const std::string& file) {
  edited_access out{cluster.settings.access(), cluster.users};
  out.settled = edit.before;
  if (edit.after.settings.empty()) return out;

  // The keys of [cluster].
  const auto& rules_before = edit.before.settings.access();
  out.stricter_keys = withdraw_rules(out.rules, rules_before, edit.after.settings.access());
  if (out.stricter_keys.empty()) {
    out.settled.settings = edit.after.settings;
  } else {
    out.pending = edit.after;
    out.steps.push_back("run `settings apply --config " + (file.empty() ? "FILE" : file) + "`");
  }

  // The users. Only a newer release can have written a text that this one cannot parse.
  if (!cluster.users.error.empty()) return out;
  auto granted = cluster.users.table;
  const auto before = rules_before.has_users ? edit.before.users.table : user_table{};
  const auto& after = edit.after.users.text.empty() ? before : edit.after.users.table;
  const auto settled = withdraw_users(granted, before, after, out);
  const bool is_file_valid = edit.after.users.error.empty();

  // The operator must be able to log in for the steps.
  const bool locks_out = out.is_stricter() && out.rules.anonymous != user_role::operate &&
                         !granted.has_operator_with_secret();
  const bool lacks_operator = locks_out && !granted.has_operator();
  if (locks_out) add_new_logins(granted, before, after);
  if (!locks_out && is_file_valid) out.settled.users = parsed_users{settled};
  if (out.is_stricter()) {
    out.users = parsed_users{granted};
    out.pending = edit.after;
  }

  if (lacks_operator)
    if (auto step = step_for_operator(granted, is_listed(out.stricter_keys, "users")))
      out.steps.insert(out.steps.begin(), std::move(*step));
  if (!is_file_valid && out.is_stricter())
    out.steps = {"correct the users file, which is invalid, and restart the node"};
  return out;
}

}  // namespace understudy
