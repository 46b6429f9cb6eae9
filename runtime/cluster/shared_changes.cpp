#include "runtime/cluster/shared_changes.hpp"

#include "runtime/config/shared_settings.hpp"
#include "runtime/service/key_set.hpp"
#include "runtime/users/user_table.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

namespace understudy {

namespace {

user_table users_or_none(const std::string& text) {
  auto parsed = user_table::parse(text, "the users");
  return parsed ? std::move(*parsed) : user_table{};
}

std::string describe_rights(const user& entry) {
  std::string text = name_of(entry.role);
  for (const auto& each : entry.prefixes) text += "+prefix:" + escape_key(each);
  for (const auto& each : entry.groups) text += "+group:" + escape_key(each);
  return entry.may_impersonate ? text + "+impersonate" : text;
}

}  // namespace

std::string describe_users_change(const std::string& before_text, const std::string& after_text) {
  const auto before = users_or_none(before_text), after = users_or_none(after_text);
  std::vector<std::string> words;
  for (const auto& [name, entry] : before.users())
    if (!after.users().contains(name)) words.push_back("remove:" + name);
  for (const auto& [name, entry] : after.users()) {
    const auto* known = before.find({name});
    if (known == nullptr || known->role != entry.role || known->prefixes != entry.prefixes ||
        known->groups != entry.groups || known->may_impersonate != entry.may_impersonate)
      words.push_back((known == nullptr ? "add:" : "set:") + name + ":" + describe_rights(entry));
    if (known == nullptr || known->secret_hashes == entry.secret_hashes) continue;
    const bool has_new_secret = std::ranges::any_of(entry.secret_hashes, [known](const auto& hash) {
      return std::ranges::count(known->secret_hashes, hash) == 0;
    });
    words.push_back((has_new_secret ? "rotate:" : "retire:") + name);
  }
  return fmt::format("{}", fmt::join(words, ","));
}

std::string describe_settings_change(const std::string& before, const std::string& after) {
  constexpr std::size_t value_bytes_max = 64;
  std::vector<std::string> words;
  for (const auto& each : compare_settings(before, with_removed_services(after, before)))
    words.push_back(escape_key(each.key + ":" + each.after.substr(0, value_bytes_max)));
  return fmt::format("{}", fmt::join(words, ","));
}

}  // namespace understudy
