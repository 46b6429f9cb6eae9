// Tests the comparison of two versions of the shared settings.
#include "runtime/config_file/shared_settings.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace understudy {
namespace {

// Each node runs the commands of its own file, so no node needs `settings apply` for them.
TEST(SharedSettings, DoNotDifferInTheCommandsOfChecks) {
  const auto settings = [](const std::string& program, int rise) {
    const auto command = "command = ['" + program + "']\n";
    return "[check]\nrise = " + std::to_string(rise) + "\n" + command +
           "[[backend]]\nname = 'web'\n[backend.check]\n" + command;
  };
  EXPECT_THAT(compare_settings(settings("old", 2), settings("new", 2)), testing::IsEmpty());
  EXPECT_THAT(keys_of(compare_settings(settings("old", 2), settings("new", 3))),
              testing::ElementsAre("check.rise"));
}

// A node that restarted after a change of a live key counted as a new release, and ran the parked
// code once more.
TEST(SharedSettings, HaveTheSameStartValuesAfterALiveChange) {
  const std::string settings = "log.retain_seconds = 1\n";
  EXPECT_EQ(start_values_of(settings + "moves.bytes_per_second = 70000"),
            start_values_of(settings));
  EXPECT_NE(start_values_of(settings + "log.retain_bytes = 0"), start_values_of(settings));
}

// Earlier releases have stored such values, and an upgraded node must start with them.
TEST(SharedSettings, MayKeepATimeoutThatNoChangeMayIntroduce) {
  const std::string usual = "[cluster]\nname = 'x'\n[timing]\nheartbeat_ms = 1\n";
  for (const auto* value : {"election_timeout_min_ms = 120000\n", "heartbeat_timeout_ms = 3\n",
                            "request_timeout_ms = 3\n"}) {
    SCOPED_TRACE(value);
    const auto stored = usual + value;
    EXPECT_TRUE(parse_shared_settings(stored));
    EXPECT_TRUE(check_settings_change(stored, stored + "phi_threshold = 9"));
    EXPECT_TRUE(check_settings_change(stored, usual));
    EXPECT_FALSE(check_settings_change(usual, stored));
  }
}

TEST(SharedSettings, GetNoFurtherRetiredValueBesideOneThatTheyKeep) {
  const std::string service = "[service.kv]\nreplication = 'leaderless'\n";
  const std::string timing = "[cluster]\nname = 'x'\n[timing]\n";
  const std::string short_request = "request_timeout_ms = 3\n";
  const std::string long_election = "election_timeout_min_ms = 120000\n";
  const std::string interval = "durability = 'interval'\n";
  const auto with_timeout = timing + short_request + service;
  const auto with_interval = timing + service + interval;
  EXPECT_FALSE(
      check_settings_change(with_timeout, timing + short_request + long_election + service));
  EXPECT_FALSE(check_settings_change(with_timeout, timing + "request_timeout_ms = 1\n" + service));
  EXPECT_FALSE(check_settings_change(with_timeout, with_timeout + interval));
  EXPECT_FALSE(check_settings_change(with_interval, timing + long_election + service + interval));
  EXPECT_TRUE(check_settings_change(with_interval, with_interval + "replicas = 1"));
}

TEST(SharedSettings, KnowTheKeysOfAServiceWithADotInItsName) {
  const std::string settings = "[cluster]\nname = 'x'\n[service.'shop.v2']\n";
  auto node = parse_shared_settings(settings);
  ASSERT_TRUE(node);
  const auto start_values = [&](const char* lines) {
    return start_values_of(settings + lines, &*node);
  };
  EXPECT_NE(start_values("acknowledge = 'async'"), start_values(""));
  EXPECT_EQ(start_values("replicas = 1"), start_values(""));
  EXPECT_EQ(start_values("[service.shop]\nacknowledge = 'async'"), start_values(""));
}

// With another hash for the same file, an upgrade would undo a `settings apply`.
TEST(SharedSettings, HaveAHashOfOnlyTheirValuesThatNeverChanges) {
  const std::string rest = "[timing]\nphi_threshold = 7.5\n[[backend]]\nport = 1\nname = 'a'\n";
  const auto hash = hash_settings("[cluster]\nname = 'x'\nusers = 'here'\n" + rest);
  EXPECT_EQ(hash, 16'959'076'288'414'622'270u);
  EXPECT_EQ(hash_settings(rest + "[cluster] # Note\nusers = 'there'\nname=\"x\"\n[log]"), hash);
  EXPECT_NE(hash_settings("[cluster]\nname = 'x'\n" + rest), hash);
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
  for (const auto& [text, hash] : pinned) EXPECT_EQ(hash_settings(text), hash) << text;
}

}  // namespace
}  // namespace understudy
