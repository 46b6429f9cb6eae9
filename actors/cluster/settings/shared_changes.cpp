#include "actors/cluster/settings/shared_changes.hpp"

#include "runtime/config_file/shared_settings.hpp"
#include "runtime/core/records/key_set.hpp"
#include "runtime/core/users/user_table.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

namespace understudy {

namespace {

/// Escapes a value for an audit line. Also escapes the separators, or the prefix "a,remove:bob"
/// would read as two changes.
std::string escape_value(const std::string& value) {
  std::string text;
  for (const char c : escape_key(value)) {
    if (c == ',')
      text += "\\x2c";
    else if (c == '+')
      text += "\\x2b";
    else
      text += c;
  }
  return text;
}

std::string describe_rights(const user& entry) {
  std::string text = name_of(entry.role);
  for (const auto& each : entry.prefixes) text += "+prefix:" + escape_value(each);
  for (const auto& each : entry.groups) text += "+group:" + escape_value(each);
  return entry.may_impersonate ? text + "+impersonate" : text;
}

std::string join_changes(const std::vector<std::string>& words) {
  return words.empty() ? "unchanged" : fmt::format("{}", fmt::join(words, ","));
}

}  // namespace

std::string describe_users_change(const std::string& before_text, const std::string& after_text) {
  const auto before = parsed_users{before_text}.table, after = parsed_users{after_text}.table;
  std::vector<std::string> words;
  for (const auto& [name, entry] : before.users())
    if (!after.users().contains(name)) words.push_back("remove:" + name);
  for (const auto& [name, entry] : after.users()) {
    const auto* known = before.find({name});
    if (known == nullptr) {
      words.push_back("add:" + name + ":" + describe_rights(entry));
      continue;
    }
    if (!known->has_same_rights(entry))
      words.push_back("set:" + name + ":" + describe_rights(entry));

    // "rotate" stands for a new secret, and "retire" for one that is gone.
    if (!known->has_all_secrets_of(entry)) words.push_back("rotate:" + name);
    if (!entry.has_all_secrets_of(*known)) words.push_back("retire:" + name);
  }

  // The removal of a user implies the revocation, which then needs no word of its own.
  for (const auto& [name, time_ms] : after.revocations()) {
    const auto known = before.revocations().find(name);
    const bool is_removal = before.users().contains(name) && !after.users().contains(name);
    const bool is_newer = known == before.revocations().end() || known->second < time_ms;
    if (is_newer && !is_removal)
      words.push_back(fmt::format("revoke_certificates:{}:{}", name, time_ms));
  }
  return join_changes(words);
}

std::string describe_first_difference(const std::string& one_text, const std::string& other_text) {
  const auto one = parsed_users{one_text}.table, other = parsed_users{other_text}.table;
  // Compare in both directions, to find a user or a secret that either file lacks.
  for (const auto& [first, second] : {std::pair{&one, &other}, std::pair{&other, &one}})
    for (const auto& [name, entry] : first->users()) {
      const auto known = second->users().find(name);
      if (known == second->users().end()) return "the user " + name + ", whom only one lists";
      if (!entry.has_same_rights(known->second)) return "the rights of " + name;
      if (!entry.has_all_secrets_of(known->second)) return "the secrets of " + name;
    }
  return "their revoked certificates, or in the order of a user's secrets";
}

std::string describe_settings_change(const std::string& before, const std::string& after) {
  std::vector<std::string> words;
  const auto stored = upgrade_stored(before);
  const auto next = with_removed_services(upgrade_stored(after), stored);
  for (const auto& each : compare_settings(stored, next))
    words.push_back(escape_key(each.key + ":" + each.after));
  return join_changes(words);
}

}  // namespace understudy
