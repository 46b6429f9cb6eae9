// Changes each shared setting and changes it back, by a rollout and by `settings apply`. Also tries
// values with which the program cannot work. The cluster must end with its previous settings, and
// with all writes.
#include "runtime/config_file/setting_table.hpp"
#include "tests/swarm/probes.hpp"
#include "tests/swarm/rollout_fixture.hpp"

#include <gmock/gmock.h>

namespace understudy::swarm {
namespace {

/// Keys such as "service.replicas", which stands for that key of `kv`, and their values.
using key_changes = std::map<std::string, std::string>;

struct changed_value {
  std::string value;
  key_changes beside = {};  ///< The keys that the value needs, and which change with it.
  key_changes before = {};  ///< The keys with which the cluster is created.
};

const key_changes is_leaderless{{"service.replication", "'leaderless'"}};
const key_changes has_addresses{{"service.failover", "'active-passive'"},
                                {"service.addresses", "['192.0.2.1/24']"},
                                {"service.interface", "'eth0'"}};
const key_changes has_singleton{{"singleton.drain_ms", "5000"}};

const std::map<std::string, changed_value> changed_values{
    {"cluster.name", {"'other'"}},
    {"cluster.profile", {"'fast'"}},
    {"cluster.insecure", {"true"}},
    {"cluster.auto_init", {"false"}},
    {"cluster.users", {"'users.toml'", {}, {{"cluster.insecure", "true"}}}},
    {"cluster.anonymous", {"'operate'"}},
    {"cluster.http_hosts", {"['kv.example']"}},
    {"cluster.http_origins", {"['https://shop.example']"}},
    {"timing.heartbeat_ms", {"40"}},
    {"timing.heartbeat_timeout_ms", {"800"}},
    {"timing.phi_threshold", {"12"}},
    {"timing.leader_heartbeat_ms", {"40"}},
    {"timing.election_timeout_min_ms", {"300"}},
    {"timing.stall_timeout_ms", {"20000"}},
    {"timing.request_timeout_ms", {"3000"}},
    {"link.max_inflight", {"2000000"}},
    {"log.retain_bytes", {"0"}},
    {"log.retain_seconds", {"0"}},
    {"log.snapshot_bytes", {"65536"}},
    {"log.snapshot_bytes_per_second", {"65536"}},
    {"log.snapshot_transfers_max", {"2"}},
    {"log.segment_bytes", {"131072"}},
    {"log.loss_journal_bytes", {"65536"}},
    {"moves.rebuild_after_seconds", {"77"}},
    {"moves.bytes_per_second", {"65536"}},
    {"tracing.endpoint", {"'http://collector/v1/traces'"}},
    {"tracing.sample", {"0.5"}},
    {"service.failover", {"'active-passive'", has_addresses}},
    {"service.replication", {"'leaderless'"}},
    {"service.acknowledge", {"'all'"}},
    {"service.in_sync_lag_ms", {"300"}},
    {"service.durability", {"'interval'"}},
    {"service.sync_interval_ms", {"10", {{"service.durability", "'interval'"}}}},
    {"service.state", {"'rocksdb'"}},
    {"service.read_lease", {"true"}},
    {"service.clock_drift_ppm", {"100", {{"service.read_lease", "true"}}}},
    {"service.partitions", {"2"}},
    {"service.witnesses", {"['c']"}},
    {"service.reads", {"'all'", {}, is_leaderless}},
    {"service.conflicts", {"'siblings'", {}, is_leaderless}},
    {"service.replicas", {"1"}},
    {"service.coordinator", {"'client'", {}, is_leaderless}},
    {"service.idempotency_seconds", {"100"}},
    {"service.drop_unknown_fields", {"true"}},
    {"service.addresses", {"['192.0.2.2/24']", {}, has_addresses}},
    {"service.interface", {"'eth1'", {}, has_addresses}},
    {"service.announce_every_s", {"10", {}, has_addresses}},
    {"service.kernel_lifetime_s", {"3", {}, has_addresses}},
    {"service.startup_listen_ms", {"100", {{"service.safety", "'heartbeat'"}}, has_addresses}},
    {"service.safety", {"'heartbeat'", {}, has_addresses}},
    {"service.heartbeat_ms", {"50", {}, has_addresses}},
    {"service.missed_heartbeats", {"3", {}, has_addresses}},
    {"service.lease_ms", {"400", {}, has_addresses}},
    {"service.drift_ppm", {"100", {}, has_addresses}},
    {"singleton.safety", {"'heartbeat'", {}, has_singleton}},
    {"singleton.heartbeat_ms", {"50", {}, has_singleton}},
    {"singleton.missed_heartbeats", {"3", {}, has_singleton}},
    {"singleton.lease_ms", {"400", {}, has_singleton}},
    {"singleton.drift_ppm", {"100", {}, has_singleton}},
    {"singleton.drain_ms", {"100", {}, has_singleton}},
    {"singleton.requests_max", {"100", {}, has_singleton}},
};

void change_keys(cluster_file& file, const key_changes& changes) {
  for (const auto& [key, value] : changes) {
    auto table = key.substr(0, key.find('.'));
    if (table == "service") table += ".kv";
    if (table == "singleton") table += ".desk";
    file.shared[table][key.substr(key.find('.') + 1)] = value;
  }
}

enum class way { rollout, command };

class SettingsChange : public Rollout {
 protected:
  void create_cluster(const key_changes& before) {
    change_keys(plan_.file, before);
    service_ = plan_.file.shared["service.kv"];
    Rollout::SetUp();
    write();
  }
  void SetUp() override {}

  void write() {
    auto call = call_kv(cluster_->client("b"), {"INCRBY", "k", "1"});
    ASSERT_TRUE(call.wait().done());
    EXPECT_EQ(number_in(call.reply()), ++writes_) << "a write is lost";
  }

  /// Restarts `name` with `next`, and returns true if the node becomes ready.
  bool restart_with(const std::string& name, const cluster_file& next) {
    file(name) = next;
    node(name).restart();
    return cluster_->await([&] { return cluster_->console().unready_reason(name); }, 3s).empty();
  }

  void restart_all_with(const cluster_file& next) {
    for (const auto* name : {"a", "b", "c"}) node(name).kill();
    for (const auto* name : {"a", "b", "c"}) {
      file(name) = next;
      node(name).start();
    }
    run_for(15s);
  }

  /// Stops at the first node that does not become ready, as Kubernetes does.
  void roll_out(const cluster_file& next) {
    for (const auto* name : {"c", "b", "a"})
      if (file(name).shared != next.shared && !restart_with(name, next)) return;
  }

  /// Runs `settings apply`, and returns its error.
  std::string apply(const cluster_file& next) {
    const versioned_text text{next.parse()->file_settings(), cluster_->view()->settings.version};
    if (const auto valid = settings_of_node("a").check(*cluster_->view(), text, false); !valid)
      return valid.error().text;
    const auto fill = [&](auto out) { write_text(text, out.initUpdateShared().initSettings()); };
    auto error = cluster_->console().command(fill);
    for (int i = 0; i < 20 && error.ends_with("repeat the command in a few seconds"); ++i) {
      run_for(1s);
      error = cluster_->console().command(fill);
    }
    return error;
  }

  void restart_as_advised() {
    run_for(100ms);
    for (const auto* name : {"c", "b", "a"})
      if (!settings_of_node(name).current()->restart_keys.empty()) restart_with(name, file(name));
  }

  void expect_previous_settings() {
    restart_as_advised();
    settle();
    EXPECT_EQ(changes(), "");
    EXPECT_FALSE(cluster_->console().finds(finding_code::restart_needed));
    write();
  }

  std::int64_t writes_ = 0;
};

std::vector<std::string> shared_keys() {
  std::vector<std::string> keys;
  for (const auto& each : all_settings())
    if (each.table != "node") keys.push_back(each.table + "." + each.row->name);
  return keys;
}

class EachSetting : public SettingsChange,
                    public testing::WithParamInterface<std::tuple<std::string, way>> {};

TEST_P(EachSetting, IsChangedAndChangedBackOrRefused) {
  const auto [key, how] = GetParam();
  ASSERT_TRUE(changed_values.contains(key)) << "give the new setting a value in this test";
  if (key == "service.state") GTEST_SKIP() << "RocksDB needs a real disk; see undo_test.py";
  const auto& change = changed_values.at(key);
  create_cluster(change.before);
  auto next = plan_.file;
  change_keys(next, change.beside);
  change_keys(next, {{key, change.value}});
  ASSERT_TRUE(next.parse()) << next.parse().error().text;

  if (how == way::rollout) roll_out(next);
  if (how == way::command && apply(next).empty()) restart_as_advised();
  const auto& row = *std::ranges::find_if(all_settings(), [key = key](const auto& each) {
                       return each.table + "." + each.row->name == key;
                     })->row;
  // Only a file brings the first users along.
  const bool is_refused = key == "cluster.users" && how == way::command;
  const bool can_change =
      row.effect == takes_effect::at_once || row.effect == takes_effect::at_start;
  EXPECT_EQ(changes().find(row.name) != std::string::npos, can_change && !is_refused) << changes();
  write();

  if (how == way::rollout)
    roll_out(plan_.file);
  else
    EXPECT_EQ(apply(plan_.file), "");
  expect_previous_settings();
}

INSTANTIATE_TEST_SUITE_P(Settings, EachSetting,
                         testing::Combine(testing::ValuesIn(shared_keys()),
                                          testing::Values(way::rollout, way::command)),
                         [](const auto& tested) {
                           auto name = std::get<0>(tested.param);
                           std::ranges::replace(name, '.', '_');
                           const bool is_rollout = std::get<1>(tested.param) == way::rollout;
                           return name + (is_rollout ? "_ByRollout" : "_ByCommand");
                         });

struct bad_value {
  const char* name;
  key_changes change;
  const char* status;  ///< What the status says about a rollout.
};

const bad_value bad_values[] = {
    {"Throws",
     {{"log.retain_seconds", std::to_string(retention_that_throws)}},
     "the program cannot run with these settings"},
    {"Crashes",
     {{"log.retain_seconds", std::to_string(retention_that_crashes)}},
     "the process ended before it had started"},
    {"FailsAnActor",
     {{"log.retain_seconds", std::to_string(retention_that_fails_an_actor)}},
     "this actor cannot start with these settings"},
};

class EachBadValue : public SettingsChange, public testing::WithParamInterface<bad_value> {
 protected:
  void SetUp() override {
    create_cluster({});
    bad_ = plan_.file;
    change_keys(bad_, GetParam().change);
  }

  cluster_file bad_;
};

TEST_P(EachBadValue, InTheFileOfOneNodeStopsOnlyItsRollout) {
  restart_with("c", bad_);
  run_for(10s);
  EXPECT_EQ(changes(), "");
  EXPECT_EQ(unready_nodes(), "c");
  EXPECT_THAT(cluster_->console().unready_reason("c"), testing::HasSubstr(GetParam().status));
  write();
  restart_with("c", plan_.file);
  restart_with("b", plan_.file);
  expect_previous_settings();
}

TEST_P(EachBadValue, InTheFilesOfAllNodesIsNeverStored) {
  restart_all_with(bad_);
  EXPECT_EQ(changes(), "");
  EXPECT_EQ(unready_nodes(), "c");
  write();
  restart_all_with(plan_.file);
  expect_previous_settings();
}

TEST_P(EachBadValue, FromACommandIsLeftByARestart) {
  for (auto& each : cluster_->machines) each.second.applies_settings = false;
  run_for(1s);
  ASSERT_EQ(apply(bad_), "");
  run_for(1s);
  restart_all_with(plan_.file);
  EXPECT_TRUE(cluster_->console().finds(finding_code::start_failed));
  EXPECT_NE(changes(), "") << "a fallback commits nothing";
  write();
  EXPECT_EQ(apply(plan_.file), "");
  expect_previous_settings();
}

INSTANTIATE_TEST_SUITE_P(Settings, EachBadValue, testing::ValuesIn(bad_values),
                         [](const auto& tested) { return tested.param.name; });

// A node starts well with a timeout that is too short for the network, so no fallback leaves it.
class ShortTimeout : public SettingsChange {
 protected:
  void SetUp() override {
    create_cluster({{"cluster.profile", "'lan'"}});
    cluster_->world().network().set_delay(50ms, 51ms);
    run_for(10s);  // Lets the nodes measure their round trips.
    elects_nobody_ = plan_.file;
    change_keys(elects_nobody_,
                {{"timing.election_timeout_min_ms", "60"}, {"timing.leader_heartbeat_ms", "10"}});
  }

  /// Afterwards, no node has measured its round trips yet.
  void restart_all_in_a_hurry(const cluster_file& file_of_c) {
    file("c") = file_of_c;
    for (const auto* name : {"a", "b", "c"}) {
      ASSERT_TRUE(node(name).stop());
      node(name).start();
      run_for(300ms);
    }
  }

  static constexpr auto refusal = "election_timeout_min_ms would be 60";
  cluster_file elects_nobody_;
};

TEST_F(ShortTimeout, OfElectionsIsRefusedInACommand) {
  EXPECT_THAT(apply(elects_nobody_), testing::HasSubstr(refusal));
  expect_previous_settings();
}

// The controller may be near a majority of the nodes, while the other voters are far away.
TEST_F(ShortTimeout, OfElectionsMustFitTheLongestLink) {
  const std::string distant = cluster_->console().health().metadata.controller == "c" ? "b" : "c";
  cluster_->world().network().set_delay(100us, 200us);
  cluster_->world().play({{fault{{}, lasting, fault_kind::slow_links, {distant}, 50}}});
  run_for(20s);
  EXPECT_THAT(apply(elects_nobody_), testing::HasSubstr("the vote of " + distant + " takes"));
}

TEST_F(ShortTimeout, OfElectionsMustFitTheSlowRoundTripsOfALink) {
  cluster_->world().network().set_delay(1ms, 60ms);
  run_for(20s);
  EXPECT_THAT(apply(elects_nobody_), testing::HasSubstr(refusal));
}

TEST_F(ShortTimeout, OfElectionsNeedNotFitOnePauseOfANode) {
  cluster_->world().network().set_delay(100us, 200us);
  for (const auto* name : {"a", "b", "c"}) {
    run_for(20s);
    node(name).pause();
    run_for(400ms);
    node(name).resume();
  }
  run_for(4s);
  EXPECT_EQ(apply(elects_nobody_), "");
}

TEST_F(ShortTimeout, OfElectionsNeedNotFitANodeThatIsDown) {
  const std::string distant = cluster_->console().health().metadata.controller == "c" ? "b" : "c";
  cluster_->world().network().set_delay(100us, 200us);
  cluster_->world().play({{fault{{}, lasting, fault_kind::slow_links, {distant}, 50}}});
  run_for(20s);
  node(distant).kill();
  run_for(5s);
  EXPECT_EQ(apply(elects_nobody_), "");
}

TEST_F(ShortTimeout, OfElectionsInAFileWaitsForTheMeasurement) {
  restart_all_in_a_hurry(/*file_of_c=*/elects_nobody_);
  run_for(10s);
  EXPECT_EQ(changes(), "");
  EXPECT_THAT(cluster_->console().unready_reason("c"), testing::HasSubstr(refusal));
}

TEST_F(ShortTimeout, OfElectionsThatFitsIsCommittedAfterTheMeasurement) {
  auto fitting = plan_.file;
  change_keys(fitting, {{"timing.election_timeout_min_ms", "500"}});
  restart_all_in_a_hurry(/*file_of_c=*/fitting);
  run_for(10s);
  EXPECT_EQ(changes(), "timing.election_timeout_min_ms=500");
  EXPECT_FALSE(cluster_->console().finds(finding_code::services_not_added));
}

// With these heartbeats, the measurement would take 40 minutes.
TEST_F(SettingsChange, RareHeartbeatsDelayNoShorterElectionTimeoutForLong) {
  create_cluster({{"timing.heartbeat_ms", "60000"},
                  {"timing.heartbeat_timeout_ms", "300000"},
                  {"timing.election_timeout_min_ms", "1000"}});
  auto shorter = plan_.file;
  change_keys(shorter, {{"timing.election_timeout_min_ms", "500"}});
  EXPECT_EQ(apply(shorter), "");
}

// These heartbeats measure no link, so the controller has only its own requests to go by.
class RareHeartbeats : public SettingsChange {
 protected:
  void SetUp() override {
    create_cluster({{"cluster.profile", "'lan'"},
                    {"timing.heartbeat_ms", "60000"},
                    {"timing.heartbeat_timeout_ms", "300000"}});
    run_for(20s);
    shorter_ = plan_.file;
    change_keys(shorter_,
                {{"timing.election_timeout_min_ms", "60"}, {"timing.leader_heartbeat_ms", "10"}});
    other_ = cluster_->console().health().metadata.controller == "c" ? "b" : "c";
  }

  cluster_file shorter_;
  std::string other_;  ///< A node that is not the controller.
};

TEST_F(RareHeartbeats, HideNoRoundTripFromAShorterElectionTimeout) {
  // The second delay is so long that no request of the controller is answered in time.
  for (const double delay_ms : {50.0, 600.0}) {
    SCOPED_TRACE(delay_ms);
    cluster_->world().play({{fault{{}, lasting, fault_kind::slow_links, {other_}, delay_ms}}});
    node(other_).restart();
    run_for(20s);
    EXPECT_THAT(apply(shorter_), testing::HasSubstr("the vote of " + other_ + " takes"));
  }
}

TEST_F(RareHeartbeats, DoNotLetOnePauseRefuseAShorterElectionTimeout) {
  node(other_).pause();
  run_for(1s);
  node(other_).resume();
  EXPECT_EQ(apply(shorter_), "");
}

TEST_F(ShortTimeout, OfElectionsMustFitTheDisks) {
  cluster_->world().network().set_delay(100us, 200us);
  for (const auto* name : {"a", "b", "c"}) node(name).disk().set_slowdown(400);  // 80 ms per sync.
  for (int i = 0; i < 40; ++i) {
    write();
    run_for(200ms);
  }
  EXPECT_THAT(apply(elects_nobody_), testing::HasSubstr(refusal));
}

TEST_F(ShortTimeout, OfElectionsIsLeftByANewFileOnceTheNetworkHasSlowedDown) {
  cluster_->world().network().set_delay(100us, 200us);
  run_for(20s);
  ASSERT_EQ(apply(elects_nobody_), "");
  run_for(1s);
  cluster_->world().network().set_delay(50ms, 51ms);
  restart_all_with(plan_.file);
  ASSERT_EQ(cluster_->console().health().metadata.controller, "");

  auto corrected = plan_.file;
  change_keys(corrected, {{"timing.election_timeout_min_ms", "800"}});
  restart_all_with(corrected);
  settle();
  EXPECT_EQ(changes(), "timing.election_timeout_min_ms=800");
  write();
}

TEST_F(ShortTimeout, OfElectionsInTheFileOfOneNodeStopsItsRollout) {
  restart_with("c", elects_nobody_);
  run_for(10s);
  EXPECT_EQ(changes(), "");
  EXPECT_EQ(unready_nodes(), "c");
  EXPECT_THAT(cluster_->console().unready_reason("c"), testing::HasSubstr(refusal));
  EXPECT_THAT(load_last_good_settings(*node("c").context()->ports.disk).text(),
              testing::Not(testing::HasSubstr("election_timeout_min_ms")));
  restart_with("c", plan_.file);
  expect_previous_settings();
}

TEST_F(ShortTimeout, OfElectionsInTheFilesOfAllNodesIsLeftByThePreviousFile) {
  restart_all_with(elects_nobody_);
  EXPECT_EQ(changes(), "");
  restart_all_with(plan_.file);
  expect_previous_settings();
}

TEST_F(ShortTimeout, OfRequestsIsCorrectedByACommand) {
  auto bad = plan_.file;
  change_keys(bad, {{"timing.request_timeout_ms", "10"}});
  ASSERT_EQ(apply(bad), "");
  run_for(1s);
  restart_all_with(plan_.file);
  EXPECT_EQ(apply(plan_.file), "");
  expect_previous_settings();
}

}  // namespace
}  // namespace understudy::swarm
