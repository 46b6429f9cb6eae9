#include "runtime/cluster/shared_changes.hpp"

#include "runtime/config/shared_settings.hpp"
#include "runtime/service/key_set.hpp"
#include "runtime/users/user_table.hpp"

#include <fmt/format.h>

namespace understudy {

namespace {

user_table users_or_none(const std::string& text) {
  auto parsed = user_table::parse(text, "the users");
  return parsed ? std::move(*parsed) : user_table{};
}

}  // namespace

std::string describe_users_change(const std::string& before_text, const std::string& after_text) {
  const auto before = users_or_none(before_text), after = users_or_none(after_text);
  std::vector<std::string> words;
  for (const auto& [name, entry] : before.users())
    if (!after.users().contains(name)) words.push_back("remove:" + name);
  for (const auto& [name, entry] : after.users()) {
    const auto* known = before.find({name});
    if (known == nullptr || known->role != entry.role || known->prefixes != entry.prefixes)
      words.push_back(
          fmt::format("{}:{}:{}", known == nullptr ? "add" : "set", name, name_of(entry.role)));
    if (known != nullptr && known->secret_hashes != entry.secret_hashes)
      words.push_back("secrets:" + name);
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
