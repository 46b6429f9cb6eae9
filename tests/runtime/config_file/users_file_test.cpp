// Unit tests for the users file, for logins, and for the configuration of anonymous access.
#include <understudy/config.hpp>

#include "runtime/core/users/user_table.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace understudy {
namespace {

std::string users_error_of(const std::string& text) {
  const auto parsed = user_table::parse(text, "users.toml");
  return parsed ? "accepted" : parsed.error().text;
}

TEST(UsersFile, SurvivesARoundTrip) {
  user_table users;
  const auto secret = generate_secret();
  ASSERT_TRUE(users.add({"ann", user_role::write, {"a\"\\", "b"}, {hash_secret(secret)}}));
  ASSERT_TRUE(users.add({"web", user_role::read, {}, {}, {"\"Ž\" x", "y"}, true}));
  auto parsed = user_table::parse(users.to_toml(), "users.toml");
  ASSERT_TRUE(parsed) << parsed.error().text;
  EXPECT_THAT(parsed->find({"web"})->groups, testing::ElementsAre("\"Ž\" x", "y"));
  EXPECT_TRUE(parsed->find({"web"})->may_impersonate);
  EXPECT_FALSE(parsed->find({"ann"})->may_impersonate);
  EXPECT_THAT(parsed->find(parsed->log_in("", secret).value())->prefixes,
              testing::ElementsAre("a\"\\", "b"));
  EXPECT_THAT(users.to_toml(), testing::Not(testing::HasSubstr(secret)));
}

TEST(UsersFile, ReportsErrorsWithoutQuotingValues) {
  EXPECT_EQ(users_error_of("[user.ann]\nrole = \"read\"\nsecret_hashes = [\"hunter2\"]\n"),
            "users.toml:1: user.ann: secret_hashes must contain hashes, not secrets; run `users "
            "add` to create a user");
  EXPECT_EQ(users_error_of("[user.ann]\nrole = trueSecret\n"),
            "users.toml:2: not valid TOML; correct this line of the users file");
  const auto hash = "secret_hashes = [\"" + hash_secret("x") + "\"]\n";
  for (const auto& [text, error] : std::vector<std::pair<std::string, std::string>>{
           {"[user.ann]\nrole = \"root\"\n", "the role must be"},
           {"[user.default]\nrole = \"read\"\n", "reserved"},
           {"[user.Ann]\nrole = \"read\"\n", "a user's name"},
           {"[user.ann]\nrole = \"read\"\nprefix = [\"a\"]\n", "did you mean prefixes?"},
           {"[user.ann]\nrole = \"read\"\nprefixes = []\n", "is empty"},
           {"[user.ann]\nrole = \"read\"\nprefixes = [\"\"]\n", "a prefix must"},
           {"[user.ann]\nrole = \"read\"\ngroups = [\"a,b\"]\n", "the name of a group"},
           {"[user.ann]\nrole = \"operate\"\nprefixes = [\"a\"]\n", "remove the prefixes"},
           {"[user.a]\nrole = \"read\"\n" + hash + "[user.b]\nrole = \"read\"\n" + hash,
            "the same secret"}})
    EXPECT_THAT(users_error_of(text), testing::HasSubstr(error));
}

TEST(UsersFile, HidesASecretThatIsUsedAsAKey) {
  const auto secret = generate_secret();
  for (const auto& text : {secret + " = 1\n", "[user." + secret + "]\nrole = \"read\"\n"})
    EXPECT_THAT(users_error_of(text), testing::AllOf(testing::HasSubstr("[hidden]"),
                                                     testing::Not(testing::HasSubstr(secret))));
}

TEST(UsersFile, GrantsNoMoreRightsWhenTruncated) {
  user_table users;
  ASSERT_TRUE(users.add({"ann", user_role::write, {"shop:"}, {hash_secret("x")}}));
  for (auto text = users.to_toml(); !text.empty(); text.pop_back()) {
    auto parsed = user_table::parse(text, "users.toml");
    const auto* ann = parsed ? parsed->find({"ann"}) : nullptr;
    EXPECT_FALSE(ann != nullptr && ann->allows(user_role::read)) << text;
  }
}

TEST(Login, AcceptsBearerAndBasicAuthorization) {
  user_table users;
  const std::string secret(33, 'a');
  ASSERT_TRUE(users.add({"ann", user_role::read, {}, {hash_secret(secret), hash_secret("short")}}));
  const login ann{"ann", hash_secret(secret)};
  EXPECT_EQ(users.log_in_by_header("bearer  " + secret), ann);
  const std::string rest = "FhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYQ==";
  EXPECT_EQ(users.log_in_by_header("Basic YW5uOm" + rest), ann);
  for (const std::string& header : std::vector<std::string>{
           "Basic Ym9iOm" + rest /* bob */, "Bearer short", "Bearer", "", "Basic ====", secret})
    EXPECT_EQ(users.log_in_by_header(header), std::nullopt) << header;
}

TEST(AnonymousAccess, NeedsAnExplicitSettingBeyondLoopback) {
  const auto error_of = [](const std::string& keys, const std::string& host) {
    const auto config = parse_config(
        "[cluster]\nname = \"x\"\n" + keys +
            "[[node]]\nname = \"a\"\naddress = \"10.0.0.1:1\"\ndata = \"a\"\ntls = \"a\"\n" +
            "admin = \"" + host + ":2\"\n",
        "demo.toml", {});
    return config ? "accepted" : config.error().text;
  };
  EXPECT_THAT(error_of("", "0.0.0.0"), testing::StartsWith("demo.toml:1: cluster.users: missing"));
  EXPECT_THAT(error_of("anonymous = \"none\"\n", "127.0.0.1"), testing::HasSubstr("lock out"));
  EXPECT_EQ(error_of("", "127.0.0.1"), "accepted");
  for (const auto* keys : {"users = \"u\"\n", "anonymous = \"read\"\n", "insecure = true\n"})
    EXPECT_EQ(error_of(keys, "0.0.0.0"), "accepted");
}

TEST(UserTable, EndsALoginWhoseSecretIsRetired) {
  const auto old_secret = generate_secret(), new_secret = generate_secret();
  user_table before, after;
  ASSERT_TRUE(before.add({"ann", user_role::read, {}, {hash_secret(old_secret)}}));
  ASSERT_TRUE(after.add({"ann", user_role::read, {}, {hash_secret(new_secret)}}));
  const auto client = before.log_in("ann", old_secret).value();
  EXPECT_NE(before.find(client), nullptr);
  EXPECT_EQ(after.find(client), nullptr);
}

}  // namespace
}  // namespace understudy
