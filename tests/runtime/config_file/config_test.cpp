// Unit tests for parsing valid cluster configurations: explicit values, defaults and timing
// profiles.
#include <understudy/config.hpp>

#include "runtime/config_file/config_origin.hpp"

#include <gtest/gtest.h>

namespace {

using std::chrono::milliseconds;

const understudy::config_schema kv_schema{{"kv"}, {"redis"}};

const char* const demo = R"([cluster]
name = "demo"
profile = "lan"

[timing]
heartbeat_ms = 50
phi_threshold = 9

[link]
max_inflight = 33554432

[log]
retain_bytes = 1000
retain_seconds = 60
snapshot_bytes = 70000
snapshot_bytes_per_second = 80000
snapshot_transfers_max = 2

[service.kv]
failover = "active-active"
replication = "leader-follower"
acknowledge = "quorum"

[[node]]
name = "b"
address = "127.0.0.1:7101"
admin = "127.0.0.1:8101"
redis = "127.0.0.1:6101"
data = "data/b"

[[node]]
name = "a"
address = "[::1]:7102"
data = "data/a"
)";

TEST(Config, ParsesCompleteExample) {
  auto config = understudy::parse_config(demo, "demo.toml", kv_schema);
  ASSERT_TRUE(config) << config.error().text;
  EXPECT_EQ(config->file, "demo.toml");
  EXPECT_EQ(config->name, "demo");
  EXPECT_EQ(config->profile, "lan");
  EXPECT_FALSE(config->insecure);
  EXPECT_EQ(config->link.max_inflight, 33554432u);
  EXPECT_EQ(config->log.retain_bytes, 1000u);
  EXPECT_EQ(config->log.retain_for.count(), 60);
  EXPECT_EQ(config->log.snapshot_bytes, 70000u);
  EXPECT_EQ(config->log.snapshot_rate, 80000u);
  EXPECT_EQ(config->log.snapshot_transfers_max, 2u);
  ASSERT_EQ(config->services.size(), 1u);
  EXPECT_EQ(config->services[0].name, "kv");
  ASSERT_EQ(config->nodes.size(), 2u);
  EXPECT_EQ(config->nodes[0].name, "b");
  EXPECT_EQ(understudy::to_string(config->nodes[0].admin), "127.0.0.1:8101");
  EXPECT_EQ(understudy::to_string(config->nodes[0].frontends.at("redis")), "127.0.0.1:6101");
  EXPECT_EQ(understudy::to_string(config->find_node("a")->address), "[::1]:7102");
  EXPECT_EQ(config->find_node("a")->admin.port, 0);
  EXPECT_TRUE(config->find_node("a")->frontends.empty());
  EXPECT_EQ(config->find_node("c"), nullptr);
  EXPECT_EQ(config->find_service("counter"), nullptr);
}

TEST(Config, DefaultsToTheLocalProfileOnlyOnLoopback) {
  for (const auto& [host, profile] :
       {std::pair{"localhost", "local"}, {"10.0.0.1", "lan"}, {"a.example.com", "lan"}}) {
    auto config = understudy::parse_config(
        "[cluster]\nname='x'\ninsecure=true\n[service.kv]\n[[node]]\nname='a'\ndata='a'\naddress="
        "'" +
            std::string{host} + ":7000'\n",
        "x.toml", kv_schema);
    ASSERT_TRUE(config) << config.error().text;
    EXPECT_EQ(config->timing.heartbeat, understudy::timing::profile(profile)->heartbeat);
    EXPECT_EQ((*understudy::origin_of(*config).settings.tables()).profile, profile);
    EXPECT_EQ(config->auto_init, config->profile == "local");
  }
}

TEST(Config, TimingKeysOverrideProfile) {
  auto config = understudy::parse_config(demo, "demo.toml", kv_schema);
  ASSERT_TRUE(config);
  auto lan = *understudy::timing::profile("lan");
  EXPECT_EQ(config->timing.heartbeat, milliseconds{50});
  EXPECT_EQ(config->timing.phi_threshold, 9);
  EXPECT_EQ(config->timing.leader_heartbeat, lan.leader_heartbeat);
  EXPECT_EQ(config->timing.election_timeout_min, lan.election_timeout_min);
}

TEST(Config, UsesDefaultsForEmptyServiceTable) {
  auto config = understudy::parse_config(
      "[cluster]\nname='x'\n[service.kv]\n[[node]]\nname='a'\naddress='localhost:1'\ndata='a'\n",
      "x.toml", kv_schema);
  ASSERT_TRUE(config) << config.error().text;
  EXPECT_EQ(config->services[0].replication, understudy::replication_pattern::leader_follower);
  EXPECT_EQ(config->services[0].acknowledge, understudy::acknowledgement::quorum);
}

TEST(Config, ParsesAcknowledgementAndDurability) {
  const auto acknowledged = [](const std::string& service) {
    auto config = understudy::parse_config(
        "[cluster]\nname='x'\nprofile='wan'\n[timing]\nleader_heartbeat_ms=500\n[service.kv]\n" +
            service + "[[node]]\nname='a'\naddress='127.0.0.1:7000'\ndata='a'\n",
        "x.toml", kv_schema);
    return config ? config->services[0] : understudy::service_config{.name = config.error().text};
  };
  EXPECT_EQ(acknowledged("acknowledge='async'\n").acknowledge, understudy::acknowledgement::async);
  EXPECT_EQ(acknowledged("acknowledge='all'\n").acknowledge, understudy::acknowledgement::all);
  EXPECT_EQ(acknowledged("in_sync_lag_ms=1500\n").in_sync_lag, std::chrono::milliseconds{1500});
  EXPECT_EQ(acknowledged("").in_sync_lag, std::chrono::milliseconds{2000})
      << "four leader heartbeats";
  EXPECT_EQ(acknowledged("").sync_interval, std::chrono::milliseconds{0});
  EXPECT_EQ(acknowledged("durability='interval'\n").sync_interval, std::chrono::milliseconds{100});
  EXPECT_EQ(acknowledged("durability='interval'\nsync_interval_ms=20\n").sync_interval,
            std::chrono::milliseconds{20});
}

TEST(Config, ParsesStateBackend) {
  const auto state_of = [](const std::string& service) {
    auto config =
        understudy::parse_config("[cluster]\nname='x'\n[service.kv]\n" + service +
                                     "[[node]]\nname='a'\naddress='127.0.0.1:7000'\ndata='a'\n",
                                 "x.toml", kv_schema);
    EXPECT_TRUE(config) << config.error().text;
    return config->services[0].state;
  };
  EXPECT_EQ(state_of(""), understudy::state_kind::memory);
  EXPECT_EQ(state_of("state='memory'\n"), understudy::state_kind::memory);
  EXPECT_EQ(state_of("state='rocksdb'\n"), understudy::state_kind::rocksdb);
}

TEST(Config, ParsesPartitionCount) {
  const auto partitions = [](const std::string& service) {
    auto config =
        understudy::parse_config("[cluster]\nname='x'\n[service.kv]\n" + service +
                                     "[[node]]\nname='a'\naddress='127.0.0.1:7000'\ndata='a'\n",
                                 "x.toml", kv_schema);
    EXPECT_TRUE(config) << config.error().text;
    return config->services[0].partitions;
  };
  EXPECT_EQ(partitions(""), 1u);
  EXPECT_EQ(partitions("partitions=32\n"), 32u);
  EXPECT_EQ(partitions("partitions=4096\n"), 4096u);
}

TEST(Config, InsecureAllowsNonLoopbackAddresses) {
  auto config = understudy::parse_config(
      "[cluster]\nname='x'\ninsecure=true\n[service.kv]\n"
      "[[node]]\nname='a'\naddress='10.0.0.1:7000'\ndata='/var/lib/kv'\nredis='0.0.0.0:6379'\n"
      "[[node]]\nname='b'\naddress='10.0.0.2:7000'\ndata='/var/lib/kv'\nredis='0.0.0.0:6379'\n",
      "x.toml", kv_schema);
  ASSERT_TRUE(config) << config.error().text;
  EXPECT_TRUE(config->insecure);
}

TEST(Config, ParsesLeaderlessReplicasAndCoordinator) {
  std::string text{demo};
  const std::string usual = "replication = \"leader-follower\"";
  const auto parse_with = [&](const std::string& replicas) {
    auto changed = text;
    changed.replace(changed.find(usual), usual.size(),
                    "replication = \"leaderless\"\nreplicas = " + replicas);
    return understudy::parse_config(changed, "demo.toml", kv_schema);
  };
  auto config = parse_with("1");
  ASSERT_TRUE(config) << config.error().text;
  EXPECT_EQ(config->services.front().replication, understudy::replication_pattern::leaderless);
  EXPECT_EQ(config->services.front().replicas, 1u);
  EXPECT_FALSE(config->services.front().client_coordinated);
  config = parse_with("1\ncoordinator = \"client\"");
  ASSERT_TRUE(config) << config.error().text;
  EXPECT_TRUE(config->services.front().client_coordinated);
  EXPECT_FALSE(parse_with("3")) << "there are two nodes";
}

TEST(Config, DerivesLeaderlessReadLevelFromAcknowledge) {
  using level = understudy::read_policy::kind;
  const auto level_with = [](const std::string& lines) {
    auto config = understudy::parse_config(
        "[cluster]\nname = \"demo\"\n[service.kv]\nreplication = \"leaderless\"\n" + lines +
            "[[node]]\nname = \"a\"\naddress = \"127.0.0.1:7101\"\nadmin = \"127.0.0.1:8101\"\n"
            "data = \"a\"\n",
        "demo.toml", kv_schema);
    EXPECT_TRUE(config) << config.error().text;
    return config ? config->services.front().reads.mode : level::configured;
  };
  EXPECT_EQ(level_with(""), level::quorum);
  EXPECT_EQ(level_with("acknowledge = \"all\"\n"), level::quorum);
  EXPECT_EQ(level_with("acknowledge = \"async\"\n"), level::local);
  EXPECT_EQ(level_with("acknowledge = \"async\"\nreads = \"quorum\"\n"), level::quorum);
}

}  // namespace
