// Tests the comparison, the hash and the migration of the shared settings.
#include "runtime/config_file/shared_settings.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace understudy {
namespace {

// Each node runs the commands of its own file, so no node needs `settings apply` for them.
TEST(SharedSettings, DoNotDifferInTheCommandsOfChecks) {
  const auto settings = [](const std::string& program, int rise) {
    const auto command = "command = ['" + program + "']\n";
    return parse_settings("[check]\nrise = " + std::to_string(rise) + "\n" + command +
                          "[[backend]]\nname = 'web'\n[backend.check]\n" + command);
  };
  EXPECT_THAT(compare_settings(settings("old", 2), settings("new", 2)), testing::IsEmpty());
  EXPECT_THAT(keys_of(compare_settings(settings("old", 2), settings("new", 3))),
              testing::ElementsAre("check.rise"));
}

// A node that restarted after a change of a live key counted as a new release, and ran the parked
// code once more.
TEST(SharedSettings, HaveTheSameStartValuesAfterALiveChange) {
  const auto start_values = [](const std::string& line) {
    return start_values_of(parse_settings("log.retain_seconds = 1\n" + line));
  };
  EXPECT_EQ(start_values("moves.bytes_per_second = 70000"), start_values(""));
  EXPECT_NE(start_values("log.retain_bytes = 0"), start_values(""));
}

/// What builds before release 0.1.0 have stored after the cluster's name, and what it means today.
constexpr std::pair<const char*, const char*> stored_examples[] = {
    {"existing = true", ""},
    {"[service.kv]\nidempotency_memory = '64MiB'", "[service.kv]"},
    {"[service.echo]\nreplication = 'none'\n[service.kv]", "[service.kv]"},
    {"[service.kv]\nreplication = 'leaderless'\nreads = 'linearizable'",
     "[service.kv]\nreplication = 'leaderless'\nreads = 'quorum'"},
    {"[service.kv]\nacknowledge = 'async'\nreads = 'linearizable'",
     "[service.kv]\nacknowledge = 'async'"},
    {"[service.kv]\nreplication = 'leaderless'\ndurability = 'interval'\nsync_interval_ms = 20",
     "[service.kv]\nreplication = 'leaderless'"},
    {"[service.kv]\nreplication = 'leader-leader'\ndurability = 'interval'",
     "[service.kv]\nreplication = 'leader-leader'"},
    {"[timing]\nheartbeat_ms = 1\nheartbeat_timeout_ms = 3",
     "[timing]\nheartbeat_ms = 1\nheartbeat_timeout_ms = 4"},
    {"[timing]\nrequest_timeout_ms = 3\nstall_timeout_ms = 4",
     "[timing]\nrequest_timeout_ms = 4\nstall_timeout_ms = 5"},
    {"[timing]\nelection_timeout_min_ms = 120000\nleader_heartbeat_ms = 60000",
     "[timing]\nelection_timeout_min_ms = 60000\nleader_heartbeat_ms = 30000"}};

TEST(StoredSettings, AreUpgradedToThoseThatAnOperatorMayPropose) {
  const std::string head = "[cluster]\nname = 'x'\n";
  for (const auto& [former, current] : stored_examples) {
    SCOPED_TRACE(former);
    const auto stored = upgrade_stored(head + former);
    ASSERT_TRUE(stored.tables()) << stored.tables().error().text;
    EXPECT_EQ(stored.values(), parse_settings(head + current).values());
    EXPECT_EQ(stored.text(), head + former);
    EXPECT_FALSE(parse_settings(head + former).tables());

    // The table of a removed service passes into the next proposal.
    EXPECT_TRUE(
        parse_settings(with_removed_services(parse_settings(head), stored).text()).tables());
  }
}

TEST(StoredSettings, KeepWhatAFileMayHave) {
  for (const std::string service :
       {"reads = 'linearizable'\ndurability = 'interval'\nsync_interval_ms = 20",
        "replication = 'leaderless'\nacknowledge = 'async'\nreads = 'quorum'",
        "replication = 'leader-leader'\nacknowledge = 'async'\nreads = 'local'"}) {
    const auto text = "[cluster]\nname = 'x'\n[service.kv]\n" + service;
    ASSERT_TRUE(parse_settings(text).tables()) << service;
    EXPECT_EQ(upgrade_stored(text).values(), parse_settings(text).values());
  }
}

TEST(AccessRules, AreReadFromSettingsThatAreOtherwiseInvalid) {
  const auto rules_of = [](const std::string& keys) {
    return parse_settings("[cluster]\n" + keys).access();
  };
  const auto rules =
      rules_of("anonymous = 'read'\nhttp_hosts = ['a.example', 'b.example']\nlater_key = 1");
  EXPECT_EQ(rules.anonymous, user_role::read);
  const auto both = stricter_of(rules_of("http_hosts = ['b.example']"), rules);
  EXPECT_EQ(both.anonymous, user_role::read);
  EXPECT_THAT(both.http_hosts, testing::ElementsAre("b.example"));
  EXPECT_EQ(rules_of("anonymous = 'later role'").anonymous, user_role::none);
}

TEST(SharedSettings, KnowTheKeysOfAServiceWithADotInItsName) {
  const std::string settings = "[cluster]\nname = 'x'\n[service.'shop.v2']\n";
  const auto node = parse_settings(settings).tables();
  ASSERT_TRUE(node);
  const auto start_values = [&](const char* lines) {
    return start_values_of(parse_settings(settings + lines), &*node);
  };
  EXPECT_NE(start_values("acknowledge = 'async'"), start_values(""));
  EXPECT_EQ(start_values("replicas = 1"), start_values(""));
  EXPECT_EQ(start_values("[service.shop]\nacknowledge = 'async'"), start_values(""));
}

std::uint64_t hash_of(const std::string& text) {
  return parse_settings(text).hash();
}

// With another hash for the same file, an upgrade would undo a `settings apply`.
TEST(SharedSettings, HaveAHashOfOnlyTheirValuesThatNeverChanges) {
  const std::string rest = "[timing]\nphi_threshold = 7.5\n[[backend]]\nport = 1\nname = 'a'\n";
  const auto hash = hash_of("[cluster]\nname = 'x'\nusers = 'here'\n" + rest);
  EXPECT_EQ(hash, 16'959'076'288'414'622'270u);
  EXPECT_EQ(hash_of(rest + "[cluster] # Note\nusers = 'there'\nname=\"x\"\n[log]"), hash);
  EXPECT_NE(hash_of("[cluster]\nname = 'x'\n" + rest), hash);
}

TEST(SharedSettings, HaveTheHashesThatTheFirstReleaseHasStored) {
  const std::string head = "[cluster]\nname = 'x'\n";
  const std::pair<std::string, std::uint64_t> pinned[] = {
      {"", 0},
      {head + "[service.kv]", 10'440'329'079'256'660'359u},
      {head + "[service.kv]\nreads = 'quorum'", 5'767'569'633'883'971'891u},
      {head + "[service.kv]\nreads = 'linearizable'", 5'767'569'633'883'971'891u},
      {head + "insecure = true\nhttp_hosts = ['a', 'b']", 16'933'139'765'359'365'501u},
      {head + "[check]\nrise = 2\ncommand = ['true']", 329'527'148'305'573'003u},
      {head + "[own]\nkey = '${KEY}'", 7'953'735'886'137'253'959u},
      // From the file START in tests/data/formats/0.1.0-b8b5f7d13/cluster.tar.xz.
      {R"(cluster = {name = "archive", profile = "lan"}
          log = {retain_bytes = 262144, segment_bytes = 262144, snapshot_bytes = 262144}
          service.kv = {}
          service.leaderless = {partitions = 2, replication = "leaderless"}
          service.leaders = {acknowledge = "quorum", replication = "leader-leader"}
          service.memory = {partitions = 2}
          service.rocksdb = {state = "rocksdb"}
          singleton.desk = {})",
       16'131'468'763'458'650'104u}};
  for (const auto& [text, hash] : pinned) EXPECT_EQ(hash_of(text), hash) << text;
}

}  // namespace
}  // namespace understudy
