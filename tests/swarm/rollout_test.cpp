// Tests `run --apply-settings`, with which the nodes commit the shared settings of a changed file.
#include "actors/cluster/settings/file_rules.hpp"
#include "runtime/config_file/shared_settings.hpp"
#include "tests/swarm/cluster_operator.hpp"
#include "tests/swarm/probes.hpp"
#include "tests/swarm/rollout_fixture.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace understudy::swarm {
namespace {

TEST_F(Rollout, CommitsANewFileOnceAndTheEarlierFileInARollback) {
  for (const int seconds : {7, 0}) {
    const std::string expected = seconds == 0 ? "" : "log.retain_seconds=7";
    set_retention("c", seconds);
    EXPECT_EQ(restart("c"), 1u);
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
  run_for(4 * restart_turn);
  EXPECT_FALSE(cluster_->console().finds(finding_code::restart_needed));
}

TEST_F(Rollout, IsRolledBackByANodeThatHasNotLearnedOfItsOwnCommit) {
  set_retention("c", 7);
  node("c").restart();
  ASSERT_TRUE(cluster_->world().run_until([this] { return !changes().empty(); }, 10s));
  node("c").crash();
  set_retention("c", 0);
  node("c").start();
  run_for(60s);
  EXPECT_EQ(changes(), "");
  EXPECT_EQ(unready_nodes(), "");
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
  for (int i = 0; i < 10; ++i) {
    const auto earlier = starts();
    run_for(7s);
    EXPECT_LE(starts(), earlier + 1);
  }
  EXPECT_EQ(starts(), before + 3);
}

TEST_F(Rollout, RestartsNoFurtherNodeWhileASlowDiskKeepsOneFromCatchingUp) {
  for (const auto* name : {"a", "b", "c"}) {
    set_retention(name, 7);
    restart(name);
  }
  apply_by_command(9);
  for (const auto* name : {"a", "b", "c"}) restart(name);
  std::map<std::string, std::uint64_t> starts;
  for (const auto* name : {"a", "b", "c"}) starts[name] = node(name).start_count();
  const auto restarted_nodes = [&] {
    std::string names;
    for (const auto& [name, count] : starts)
      if (node(name).start_count() > count) names += name;
    return names;
  };

  // Give the command between two turns, so that the test sees the first restart begin.
  const std::chrono::milliseconds turn = restart_turn;
  const auto time_in_turn = [&] { return node("a").context()->cluster_time_ms() % turn.count(); };
  ASSERT_TRUE(cluster_->world().run_until([&] { return time_in_turn() / 1000 == 4; }, 2 * turn));
  apply_by_command(7);
  ASSERT_TRUE(cluster_->world().run_until([&] { return !restarted_nodes().empty(); }, 60s));
  const auto first = restarted_nodes();
  node(first).disk().hang();
  run_for(4 * restart_turn);
  EXPECT_EQ(restarted_nodes(), first);

  node(first).disk().unhang();
  run_for(12 * restart_turn);
  EXPECT_EQ(restarted_nodes(), "abc");
}

TEST_F(Rollout, OnlyRecordsTheFileOfAnEmptyNodeAndReportsAnAbandonedOne) {
  set_retention("c", 7);
  restart("c");
  set_retention("c", 0);
  ASSERT_TRUE(cluster_->try_lose_disk("c"));
  node("c").restart_empty();
  settle();
  EXPECT_EQ(changes(), "log.retain_seconds=7");
  EXPECT_THAT(cluster_->console().status(),
              testing::HasSubstr(
                  "the file of c differs from the cluster's settings in log.retain_seconds"));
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

TEST_F(Rollout, KeepsOnlyOneOfTheNodesWithARefusedFileUnready) {
  for (const auto* name : {"c", "a", "b"}) {
    file(name).shared["service.kv"]["partitions"] = "2";
    node(name).restart();
    run_for(5s);
    EXPECT_EQ(unready_nodes(), "c");
  }
  file("c") = plan_.file;
  node("c").restart();
  run_for(5s);
  EXPECT_EQ(unready_nodes(), "b");
}

TEST_F(Rollout, NamesTheNodesWhoseFilesDifferAfterACrashHasCommittedAnOlderFile) {
  set_retention("a", 7);
  for (const auto* name : {"b", "c"}) {
    set_retention(name, 8);
    restart(name);
  }
  restart("a");
  EXPECT_THAT(cluster_->console().status(),
              testing::HasSubstr("the files of b and c differ from the cluster's settings in "
                                 "log.retain_seconds"));
}

TEST_F(Rollout, TakesNoOtherSettingsAfterAKillDuringAPlainRestart) {
  apply_by_command(9);
  restart("c");
  node("c").kill();
  node("c").start();
  node("c").kill();
  restart("c");
  EXPECT_EQ(settings_of_node("c").started().log.retain_for, 9s);
}

TEST_F(Rollout, StoresNoServiceOfAFileThatHasFailed) {
  for (const auto* name : {"c", "b", "a"}) {
    set_version(file(name), /*is_second=*/true);
    set_retention(name, retention_that_throws);
    node(name).restart();
    run_for(5s);
  }
  EXPECT_EQ(changes(), "");
  EXPECT_EQ(unready_nodes(), "c");
}

TEST_F(Rollout, RestartsNoNodeWhenTheCauseOfARefusalPasses) {
  const auto starts = [this] { return node("a").start_count() + node("c").start_count(); };
  for (const auto* name : {"a", "c"}) {
    file(name).shared["cluster"]["anonymous"] = "'write'";
    set_retention(name, 7);
    node(name).restart();
    run_for(5s);
  }
  const auto before = starts();
  ASSERT_EQ(cluster_->console().command([](auto command) {
    command.initUpdateShared().initUsers().setText(first_users());
  }),
            "");
  run_for(60s);
  EXPECT_EQ(starts(), before);
  EXPECT_THAT(cluster_->console().unready_reason("c"), testing::HasSubstr("accepts the file now"));
}

TEST_F(Rollout, IsNotUndoneByAnOldFileOnAnEmptyDiskThatStartsFirst) {
  for (const auto* name : {"c", "b", "a"}) {
    set_retention(name, 7);
    restart(name);
  }
  run_for(30s);
  ASSERT_TRUE(cluster_->try_lose_disk("c"));
  for (const auto* name : {"a", "b"}) node(name).kill();
  set_retention("c", 0);
  node("c").restart_empty();
  for (const auto* name : {"a", "b"}) node(name).start();
  run_for(30s);
  EXPECT_EQ(changes(), "log.retain_seconds=7");
}

class LateDatabase : public Rollout {
 protected:
  /// Restarts all nodes, as after a power cut, and lets the database follow after `delay`.
  void restart_all(duration delay) {
    cluster_->database_is_up_at = cluster_->world().now() + delay;
    for (const auto* name : {"a", "b", "c"}) node(name).kill();
    for (const auto* name : {"a", "b", "c"}) node(name).start();
  }

  /// Runs until no node has fallen back, and expects that they restart one at a time.
  void expect_return_to(duration retention) {
    const auto count_nodes = [](const auto& holds) {
      return std::ranges::count_if(std::vector{"a", "b", "c"}, holds);
    };
    const auto is_away = [this](const char* name) {
      return !node(name).running() || node(name).stopping();
    };
    const auto has_returned = [&](const char* name) {
      return !is_away(name) && settings_of_node(name).started().log.retain_for == retention &&
             !settings_of_node(name).plan().failed_start;
    };
    std::ptrdiff_t away_max = 0;
    EXPECT_TRUE(cluster_->world().run_until(
        [&] {
          away_max = std::max(away_max, count_nodes(is_away));
          return count_nodes(has_returned) == 3;
        },
        180s));
    EXPECT_LE(away_max, 1);
    settle();
    EXPECT_FALSE(cluster_->console().finds(finding_code::start_failed));
  }

  bool has_fallen_back(const std::string& name) {
    return node(name).running() && settings_of_node(name).plan().failed_start;
  }
};

TEST_F(LateDatabase, LetsTheNodesReturnToTheStoredSettings) {
  apply_by_command(9);
  restart_all(15s);
  run_for(14s);
  ASSERT_EQ(settings_of_node("c").plan().source, settings_source::last_good);
  expect_return_to(9s);
}

TEST_F(LateDatabase, LetsTheNodesReturnToTheirNewFile) {
  for (const auto* name : {"a", "b", "c"}) set_retention(name, 7);
  restart_all(15s);
  run_for(14s);
  ASSERT_TRUE(has_fallen_back("c"));
  expect_return_to(7s);
  EXPECT_EQ(changes(), "log.retain_seconds=7");
}

TEST_F(LateDatabase, LetsTheNodesReturnToAFileThatAddsAService) {
  for (const auto* name : {"a", "b", "c"}) {
    set_retention(name, 7);
    set_version(file(name), /*is_second=*/true);
  }
  restart_all(15s);
  run_for(14s);
  ASSERT_TRUE(has_fallen_back("c"));
  expect_return_to(7s);
}

TEST_F(LateDatabase, ThatIsUpJustInTimeForTheFallbackIsNoDifferent) {
  apply_by_command(9);
  restart_all(3600s);
  ASSERT_TRUE(cluster_->world().run_until([this] { return has_fallen_back("c"); }, 60s));
  cluster_->database_is_up_at = 0s;
  run_for(10s);
  expect_return_to(9s);
}

TEST_F(Rollout, RetriesBadSettingsOnceAndNeverThoseThatCrash) {
  for (const int retention : {retention_that_fails_an_actor, retention_that_crashes}) {
    apply_by_command(retention);
    node("a").restart();
    run_for(15s);
    const auto before = node("a").start_count();
    // The retry takes two starts.
    run_for(200s);
    EXPECT_EQ(node("a").start_count() - before, retention == retention_that_crashes ? 0u : 2u);
    EXPECT_EQ(settings_of_node("a").plan().source, settings_source::last_good);
    apply_by_command(9);
    restart("a");
  }
}

/// The cluster is open on loopback, and a new file closes it and opens `admin`.
class RolloutOfUsers : public Rollout {
 protected:
  RolloutOfUsers() { plan_.file.shared["cluster"]["insecure"] = "true"; }

  void add_users_and_open_port() {
    file("a").shared["cluster"]["users"] = "'users.toml'";
    file("a").nodes["a"]["admin"] = "'0.0.0.0:8000'";
  }

  bool lets_strangers_in() {
    const auto users = node("a").context()->access.users->current();
    return !users || users->find({})->role != user_role::none;
  }
};

TEST_F(RolloutOfUsers, NeverServesTheNewPortUnderTheOldRules) {
  for (const auto* name : {"a", "b", "c"}) node(name).kill();
  add_users_and_open_port();
  node("a").start();
  const auto is_open = [this] { return node("a").running() && lets_strangers_in(); };
  EXPECT_FALSE(cluster_->world().run_until(is_open, 10s)) << "without a majority";
  EXPECT_TRUE(node("a").context()->access.users->current()->has_operator()) << "from the file";

  for (const auto* name : {"b", "c"}) node(name).start();
  EXPECT_FALSE(cluster_->world().run_until(is_open, 10s));
  EXPECT_TRUE(node("a").context()->access.users->current()->has_operator())
      << cluster_->console().status();
}

TEST_F(RolloutOfUsers, KeepsTheNewPortClosedAfterTheFileHasFailed) {
  add_users_and_open_port();
  set_retention("a", retention_that_fails_an_actor);
  for (int round = 0; round < 2; ++round) {
    node("a").restart();
    EXPECT_EQ(settings_of_node("a").plan().source, settings_source::file);
    EXPECT_FALSE(lets_strangers_in());
    run_for(10s);
    EXPECT_EQ(settings_of_node("a").plan().source, settings_source::stored);
    EXPECT_EQ(settings_of_node("a").started().find_node("a")->admin.port, 0);
  }
}

TEST_F(RolloutOfUsers, KeepsTheLimitOfItsFileAfterAFallback) {
  add_users_and_open_port();
  restart("a");
  plan_.file.shared["cluster"]["anonymous"] = "'operate'";
  for (const int retention : {7, retention_that_fails_an_actor}) {
    apply_by_command(retention);
    node("a").restart();
    run_for(10s);
    EXPECT_FALSE(lets_strangers_in()) << retention;
  }
  EXPECT_EQ(settings_of_node("a").plan().source, settings_source::last_good);
}

TEST_F(RolloutOfUsers, RefusesAFileUnderWhichAnotherNodeCouldNotStart) {
  file("a").nodes["a"]["admin"] = "'0.0.0.0:8000'";
  restart("a");
  file("c").shared["cluster"].erase("insecure");
  node("c").restart();
  run_for(5s);
  EXPECT_THAT(cluster_->console().unready_reason("c"), testing::HasSubstr("a could not start"));
  EXPECT_EQ(changes(), "");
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
