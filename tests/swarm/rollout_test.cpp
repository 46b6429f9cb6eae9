// Tests `run --apply-settings`, with which the nodes commit the shared settings of a changed file.
#include "runtime/config_file/shared_settings.hpp"
#include "runtime/node/settings/node_settings.hpp"
#include "tests/swarm/cluster_operator.hpp"
#include "tests/swarm/probes.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace understudy::swarm {
namespace {

class Rollout : public testing::Test {
 protected:
  void SetUp() override {
    plan_.seed = 1;
    plan_.file.shared = {{"cluster", {{"name", "'simulated'"}}},
                         {"log", {{"segment_bytes", "65536"}}},
                         {"service.kv", service_}};
    for (const auto* each : {"a", "b", "c"}) plan_.file.add_node(each);
    cluster_.emplace(plan_);
    for (auto& each : cluster_->machines) each.second.applies_settings = true;
    settle();
  }

  sim::node& node(const std::string& name) { return cluster_->world().node(name); }
  cluster_file& file(const std::string& name) { return cluster_->machines.at(name).file; }
  void run_for(duration length) { cluster_->world().run_for(length); }

  void settle() {
    const auto find_problem = [this] {
      std::string reasons;
      for (const auto* name : {"a", "b", "c"}) reasons += cluster_->console().unready_reason(name);
      return reasons;
    };
    ASSERT_EQ(cluster_->await(find_problem, 60s), "");
  }

  /// Sets a key in the file of `name` that takes effect only at a start. 0 removes the key.
  void set_retention(const std::string& name, int seconds) {
    file(name).shared["log"]["retain_seconds"] = std::to_string(seconds);
    if (seconds == 0) file(name).shared["log"].erase("retain_seconds");
  }

  /// Restarts `name`, and returns how often the node has started until it was ready.
  std::uint64_t restart(const std::string& name) {
    const auto before = node(name).start_count();
    node(name).restart();
    settle();
    const auto starts = node(name).start_count();
    run_for(3s);
    EXPECT_EQ(node(name).start_count(), starts) << "a ready node must not restart itself";
    return starts - before;
  }

  /// Returns how the cluster's settings differ from those of its creation.
  std::string changes() {
    std::string text;
    for (const auto& each :
         compare_settings(cluster_->config().file_settings(), cluster_->view()->settings.text))
      text += each.key + "=" + each.after;
    return text;
  }

  void apply_by_command(int seconds) {
    auto edited = plan_.file;
    edited.shared["log"]["retain_seconds"] = std::to_string(seconds);
    ASSERT_EQ(cluster_->console().command([&](auto command) {
      auto settings = command.initUpdateShared().initSettings();
      settings.setText(edited.parse()->file_settings());
      settings.setVersion(cluster_->view()->settings.version);
    }),
              "");
  }

  cluster_file::table service_;
  scenario plan_;
  std::optional<deployment> cluster_;
};

TEST_F(Rollout, CommitsANewFileOnceAndTheEarlierFileInARollback) {
  for (const int seconds : {7, 0}) {
    const std::string expected = seconds == 0 ? "" : "log.retain_seconds=7";
    set_retention("c", seconds);
    EXPECT_EQ(restart("c"), 2u);
    EXPECT_EQ(changes(), expected);
    EXPECT_EQ(restart("a"), 1u) << "with the old file";
    EXPECT_EQ(changes(), expected);
    for (const auto* name : {"b", "a"}) {
      set_retention(name, seconds);
      EXPECT_EQ(restart(name), 1u);
    }
    EXPECT_FALSE(cluster_->console().finds(finding_code::restart_needed));
  }
}

class LeaderlessRollout : public Rollout {
 protected:
  LeaderlessRollout() { service_ = {{"replication", "'leaderless'"}, {"replicas", "1"}}; }
};

TEST_F(LeaderlessRollout, ReturnsToFewerReplicasInARollback) {
  for (const std::size_t replicas : {3u, 1u}) {
    file("c").shared["service.kv"]["replicas"] = std::to_string(replicas);
    restart("c");
    run_for(30s);
    EXPECT_EQ(cluster_->view()->replicas_of("kv", 0).size(), replicas);
  }
  EXPECT_EQ(changes(), "");
}

TEST_F(Rollout, LeavesNoNodeBehindInARollback) {
  set_retention("c", 7);
  restart("c");
  restart("a");  // Takes the new settings, although its file is old.
  set_retention("c", 0);
  restart("c");
  EXPECT_FALSE(cluster_->console().finds(finding_code::restart_needed));
}

TEST_F(Rollout, RestartsReadyNodesOneAtATime) {
  for (const auto* name : {"a", "b", "c"}) {
    set_retention(name, 7);
    restart(name);
  }
  apply_by_command(9);
  for (const auto* name : {"a", "b", "c"}) restart(name);
  const auto starts = [this] {
    return node("a").start_count() + node("b").start_count() + node("c").start_count();
  };
  const auto before = starts();
  apply_by_command(7);
  run_for(5s);
  EXPECT_EQ(starts(), before + 1);
  run_for(60s);
  EXPECT_EQ(starts(), before + 3);
}

TEST_F(Rollout, OnlyRecordsTheFileOfAnEmptyNodeAndReportsAnAbandonedOne) {
  set_retention("c", 7);
  restart("c");
  set_retention("c", 0);
  ASSERT_TRUE(cluster_->try_lose_disk("c"));
  node("c").restart_empty();
  settle();
  EXPECT_EQ(changes(), "log.retain_seconds=7");
  EXPECT_TRUE(cluster_->console().finds(finding_code::services_not_added));
}

TEST_F(Rollout, NeverUndoesALaterCommand) {
  apply_by_command(5);
  file("a").nodes["a"]["weight"] = "2";
  file("a").add_node("d");
  restart("a");
  EXPECT_EQ(changes(), "log.retain_seconds=5");

  for (const auto* name : {"a", "b", "c"}) set_retention(name, 7);
  restart("c");
  apply_by_command(9);
  for (const auto* name : {"b", "c"}) restart(name);
  ASSERT_TRUE(cluster_->try_lose_disk("c"));
  node("c").restart_empty();
  settle();
  EXPECT_EQ(changes(), "log.retain_seconds=9");
}

TEST_F(Rollout, NeedsNoRestartForALiveKey) {
  file("c").shared["moves"]["rebuild_after_seconds"] = "77";
  EXPECT_EQ(restart("c"), 1u);
  EXPECT_EQ(cluster_->view()->rebuild_after_ms, 77'000u);
}

TEST_F(Rollout, LeavesANodeWithARefusedFileVotingButUnready) {
  file("c").shared["service.kv"]["partitions"] = "2";
  node("c").restart();
  run_for(5s);
  EXPECT_THAT(cluster_->console().unready_reason("c"), testing::HasSubstr("cannot change"));
  EXPECT_TRUE(cluster_->console().finds(finding_code::services_not_added));
  node("a").kill();
  auto call = call_kv(cluster_->client("b"), {"SET", "k", "1"});
  call.wait();
  EXPECT_TRUE(call.done());
  node("a").start();
  file("c") = plan_.file;
  EXPECT_EQ(restart("c"), 1u);
  EXPECT_EQ(changes(), "");
}

TEST_F(Rollout, WaitsForAMajorityAndComesToRestWithDifferentFiles) {
  for (const auto* name : {"a", "b", "c"}) node(name).kill();
  set_retention("a", 7);
  set_retention("b", 7);
  set_retention("c", 8);
  node("a").start();
  run_for(5s);
  EXPECT_THAT(cluster_->console().unready_reason("a"), testing::HasSubstr("not confirmed"));
  for (const auto* name : {"b", "c"}) node(name).start();
  settle();
  const auto settled = cluster_->view()->settings;
  EXPECT_NE(changes(), "");
  for (const auto* name : {"a", "b", "c"}) EXPECT_EQ(restart(name), 1u);
  EXPECT_EQ(cluster_->view()->settings, settled);
}

using IdleCluster = Rollout;

TEST_F(IdleCluster, ReportsAServiceWhoseTimeIsAheadAfterABootWithFastClocks) {
  for (const auto* name : {"a", "b", "c"}) {
    node(name).kill();
    node(name).clock().jump(7200s);
  }
  for (const auto* name : {"a", "b", "c"}) node(name).start();
  run_for(15s);
  EXPECT_FALSE(cluster_->console().finds(finding_code::clock_skew));
  for (const auto* name : {"a", "b", "c"}) node(name).clock().jump(-7200s);
  run_for(15s);
  EXPECT_THAT(cluster_->console().status(),
              testing::ContainsRegex("the time of kv is 7[12].. s ahead"));
}

}  // namespace
}  // namespace understudy::swarm
