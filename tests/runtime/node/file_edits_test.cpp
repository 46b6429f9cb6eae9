#include "runtime/node/settings/file_edits.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace understudy {
namespace {

using testing::HasSubstr;

constexpr const char* with_logins = "users = 'users.toml'\n";

shared_settings cluster_table(const std::string& keys) {
  return parse_settings("[cluster]\nname = 'demo'\n" + keys);
}

/// Returns the table of a user, whose secrets are numbers that belong to that user alone.
std::string user_entry(const std::string& name, const std::string& role,
                       const std::string& keys = {}, const std::vector<int>& secrets = {1}) {
  std::vector<std::string> hashes;
  hashes.reserve(secrets.size());
  for (const int each : secrets) hashes.push_back(hash_secret(name + std::to_string(each)));
  return fmt::format("[user.{}]\nrole = '{}'\nsecret_hashes = ['{}']\n{}\n", name, role,
                     fmt::join(hashes, "', '"), keys);
}

std::string normalized_users(const std::string& text) {
  return user_table::parse(text, "the users")->to_toml();
}

std::string steps_of(const edited_access& access) {
  return fmt::format("{}", fmt::join(access.steps, "; "));
}

/// One edit. `granted` is what the node allows afterwards.
struct edit_case {
  std::string before;
  std::string after;
  std::string cluster;
  std::string granted;
  std::string steps = {};
};

TEST(FileEdit, WithdrawsOnlyTheRulesThatItDropsAndTheClusterGrants) {
  const std::string reads = "anonymous = 'read'";
  const std::string writes = "anonymous = 'write'";
  const std::string logins = with_logins;
  const std::string apply = "run `settings apply --config kv.toml`";
  const std::vector<edit_case> cases{
      {"", logins, "", logins, apply},
      {writes, logins + writes, writes, logins + writes, apply},
      {writes, reads, writes, reads, apply},
      {writes, reads, "", reads, apply},
      {writes, reads, logins, logins},
      {reads, reads, writes, writes},
      {reads, writes, reads, reads},
      {logins, "", logins, logins},
      {writes, "anonymous = 'nnone'", logins + writes, logins, apply},
      {writes, writes + "\nuser = 'users.toml'", logins + writes, logins, apply},
      {writes, writes + "\nprofil = 'lan'", writes, writes},
      {"http_hosts = ['a', 'b']", "http_hosts = ['b', 'd']", "http_hosts = ['a', 'b', 'c']",
       "http_hosts = ['b', 'c']", apply},
      {"http_origins = ['https://a']", "", "http_origins = ['https://a']", "", apply},
      {"insecure = true", "", "insecure = true", "", apply},
      {"", "", "insecure = true", "insecure = true"}};
  const auto users = user_entry("ann", "operate");
  for (const auto& each : cases) {
    SCOPED_TRACE(each.before + " -> " + each.after + " against " + each.cluster);
    const auto access = apply_file_edit({{cluster_table(each.before)}, {cluster_table(each.after)}},
                                        {cluster_table(each.cluster), users}, "kv.toml");
    EXPECT_EQ(access.rules, cluster_table(each.granted).access());
    EXPECT_EQ(steps_of(access), each.steps);
    EXPECT_EQ(access.settled.settings,
              cluster_table(each.steps.empty() ? each.after : each.before));
  }
}

std::vector<edit_case> edits_of_bob() {
  const auto bob = [](const std::string& keys) { return user_entry("bob", "write", keys); };
  const auto with_secrets = [](const std::vector<int>& secrets) {
    return user_entry("bob", "write", "", secrets);
  };
  const auto writer = bob("");
  const auto reader = user_entry("bob", "read");
  const std::string set = "run `users set bob --role write";
  const std::string revoked = "[certificates_revoked]\nbob = 7\n";
  return {
      {writer, "", writer, "", "run `users remove bob`"},
      {writer, "", "", ""},
      {"", "", writer, writer},
      {"", writer, "", ""},
      {reader, reader, writer, writer},
      {reader, writer, reader, reader},
      {writer, reader, writer, reader, "run `users set bob --role read`"},
      {writer, bob("prefixes = ['a']"), user_entry("bob", "operate"), bob("prefixes = ['a']"),
       set + " --prefix='a'`"},
      {bob("prefixes = ['a', 'b']"), bob("prefixes = ['a1']"), bob("prefixes = ['a', 'b', 'c']"),
       bob("prefixes = ['a1', 'c']"), set + " --prefix='a1' --prefix='c'`"},
      {writer, bob("prefixes = ['a']"), bob("prefixes = ['a1']"), bob("prefixes = ['a1']")},
      {writer, bob("prefixes = ['a']"), bob("prefixes = ['b']"), "", "run `users remove bob`"},
      {bob("prefixes = ['a']"), user_entry("bob", "monitor"), bob("prefixes = ['a']"), "",
       "run `users set bob --role monitor --all-keys`"},
      {bob("groups = ['x']"), writer, bob("groups = ['x', 'y']"), bob("groups = ['y']"),
       set + " --group='y'`"},
      {bob("impersonate = true"), writer, bob("impersonate = true"), writer,
       set + " --no-impersonate`"},
      {bob("groups = ['x']"), writer, bob("groups = ['x']"), writer, set + " --no-groups`"},
      {with_secrets({1, 2}), with_secrets({2}), with_secrets({1, 2}), with_secrets({2}),
       "run `users retire bob`"},
      {with_secrets({1}), with_secrets({2}), with_secrets({3}), with_secrets({3})},
      {with_secrets({1}), with_secrets({2}), with_secrets({1}), "[user.bob]\nrole = 'write'",
       "run `users rotate bob`; run `users retire bob`"},
      {writer, writer + revoked, writer, writer + revoked,
       "run `users remove bob`; add bob again"}};
}

TEST(FileEdit, WithdrawsOnlyTheRightsOfUsersThatItDropsAndTheClusterGrants) {
  const auto texts = [](const std::string& users) {
    return access_texts{cluster_table(with_logins), user_entry("ann", "operate") + users};
  };
  for (const auto& each : edits_of_bob()) {
    SCOPED_TRACE(each.before + " -> " + each.after + " against " + each.cluster);
    const auto access =
        apply_file_edit({texts(each.before), texts(each.after)}, texts(each.cluster), "kv.toml");
    EXPECT_EQ(access.users.table.to_toml(), texts(each.granted).users.table.to_toml());
    EXPECT_EQ(steps_of(access), each.steps);

    // The next start comes to the same result, and a reverted edit leaves nothing behind.
    const auto again =
        apply_file_edit({access.settled, texts(each.after)}, texts(each.cluster), "");
    EXPECT_EQ(again.users.text, access.users.text);
    if (each.steps.empty()) continue;
    EXPECT_FALSE(apply_file_edit({access.settled, texts(each.before)}, texts(each.cluster), "")
                     .is_stricter());
  }
}

TEST(FileEdit, LetsOnlyItsNewSecretsLogInIfNoOperatorRemains) {
  const auto logins = cluster_table(with_logins);
  const auto ann = user_entry("ann", "operate");
  const auto first = apply_file_edit({{cluster_table("")}, {logins, ann}}, {cluster_table("")}, "");
  EXPECT_EQ(first.users.text, normalized_users(ann));

  // The cluster has removed zoe, whose old secret must not return.
  const auto zoe = user_entry("zoe", "operate");
  const auto last = apply_file_edit({{logins, ann + zoe}, {logins, zoe}}, {logins, ann}, "");
  EXPECT_EQ(last.users.text, normalized_users(""));
  EXPECT_THAT(last.steps.front(), HasSubstr("users add NAME --role operate"));

  const auto replaced = apply_file_edit({{logins, ann}, {logins, zoe}}, {logins, ann}, "");
  EXPECT_EQ(replaced.users.text, normalized_users(zoe));
  EXPECT_EQ(steps_of(replaced), "run `users add zoe --role operate`; run `users remove ann`");
}

TEST(FileEdit, WithdrawsNothingByAMissingFileAndAllByAnInvalidOne) {
  const access_texts files{cluster_table(with_logins), user_entry("ann", "operate")};
  EXPECT_FALSE(apply_file_edit({files, {}}, files, "").is_stricter());
  EXPECT_FALSE(apply_file_edit({files, {files.settings}}, files, "").is_stricter());

  const auto invalid = apply_file_edit({files, {files.settings, std::string{"[user"}}}, files, "");
  EXPECT_EQ(invalid.users.text, normalized_users(""));
  EXPECT_THAT(steps_of(invalid), HasSubstr("correct the users file"));
  EXPECT_EQ(invalid.settled, files);
}

TEST(FileEdit, IsPendingOnlyWhileTheClusterLagsBehind) {
  const auto ann = user_entry("ann", "operate");
  const access_texts before{cluster_table(with_logins), ann + user_entry("bob", "write")};
  const access_texts after{before.settings, ann};
  EXPECT_EQ(apply_file_edit({before, after}, before, "").pending, after);
  EXPECT_EQ(apply_file_edit({before, after}, after, "").pending, access_texts{});
}

}  // namespace
}  // namespace understudy
