// Tests nodes that boot without their volumes, and volumes that return afterwards. The nodes start
// from files, as real nodes do.
#include "runtime/node/cluster/former_member_mark.hpp"
#include "runtime/node/cluster/view_codec.hpp"
#include "tests/swarm/cluster_operator.hpp"
#include "tests/swarm/probes.hpp"
#include "tests/swarm/volume_drills.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace understudy::swarm {
namespace {

class Directories : public testing::Test {
 protected:
  /// Each letter of `nodes` is a node.
  void create(std::string_view nodes, const cluster_file::table& service = {}) {
    plan_ = {};
    plan_.seed = 1;
    plan_.file.shared = {
        {"cluster", {{"name", "'simulated'"}, {"auto_init", "false"}}},
        {"log", {{"segment_bytes", "65536"}, {"snapshot_bytes", "65536"}, {"retain_bytes", "0"}}},
        {"service.kv", service}};
    for (const auto each : nodes) plan_.file.add_node({each});
    admin_.emplace(cluster_.emplace(plan_));
    ASSERT_EQ(cluster_->await([this] { return admin_->create_cluster(); }, 30s), "");
    settle();
  }

  /// Waits until all nodes serve, and the view names their directories.
  void settle() {
    const auto find_problem = [this]() -> std::string {
      for (const auto& name : cluster_->members())
        if (!node(name).running() || !cluster_->console().unready_reason(name).empty() ||
            load_directory_id(*disk_of(name)) == 0 ||
            load_directory_id(*disk_of(name)) !=
                cluster_->view()->find(node(name).id())->directory_id)
          return name + " has not settled " + node(name).exit_message();
      return cluster_->describe_pending_moves();
    };
    ASSERT_EQ(cluster_->await(find_problem, 60s), "") << cluster_->console().status();
  }

  void grow_to(std::size_t count) {
    for (std::uint64_t seed = 1; cluster_->members().size() < count && seed < 10; ++seed) {
      admin_->run({{}, "join", seed});
      settle();
    }
  }

  sim::node& node(const std::string& name) { return cluster_->world().node(name); }
  std::shared_ptr<disk> disk_of(const std::string& name) {
    return sim::make_disk_port(std::make_shared<sim::disk_access>(node(name).disk()));
  }
  sim::disk_backup unmount(const std::string& name) {
    node(name).kill();
    return node(name).disk().back_up();
  }
  void boot(const std::string& name, const sim::disk_backup& volume, bool is_copy = false) {
    node(name).kill();
    node(name).disk().restore(volume, is_copy);
    node(name).start();
  }

  /// Returns the new value of a counter, or -1 if the request fails.
  std::int64_t add(const std::string& name, int amount) {
    auto call = call_kv(cluster_->client(name), {"INCRBY", "n", std::to_string(amount)});
    call.wait();
    return call.done() ? number_in(call.reply()) : -1;
  }

  void expect_refusal(const std::string& name) {
    cluster_->world().run_for(10s);
    EXPECT_THAT(node(name).exit_message(), testing::HasSubstr("is outdated"));
  }

  scenario plan_;
  std::optional<deployment> cluster_;
  std::optional<cluster_operator> admin_;
};

TEST_F(Directories, AnAbandonedOneIsRefused) {
  create("abc", {{"replication", "'leader-leader'"}});
  add("b", 1000);
  cluster_->world().run_for(1s);
  for (const auto* each : {"a", "c"}) node(each).kill();
  add("b", 1);
  for (int i = 0; i < 3; ++i) fill_logs(*cluster_);
  const auto volume = unmount("b");
  const auto old_view = load_view(*disk_of("b"))->version;
  node("b").restart_empty();
  for (const auto* each : {"a", "c"}) node(each).start();
  settle();
  for (int i = 0; i < 3; ++i) {
    add("b", 1);
    cluster_->world().run_for(1500ms);
    fill_logs(*cluster_);
  }
  const auto newer = unmount("b");
  boot("b", volume);
  expect_refusal("b");
  EXPECT_EQ(add("a", 0), 1003);
  EXPECT_EQ(load_view(*disk_of("b"))->version, old_view);
  boot("b", newer);
  settle();
  EXPECT_EQ(add("b", 0), 1003);
}

TEST_F(Directories, TheJournalListsTheWritesThatOnlyAnOutdatedOneHas) {
  create("abc", {{"replication", "'leader-leader'"}});
  add("c", 1000);
  cluster_->world().run_for(1s);
  for (const auto* each : {"a", "b"}) node(each).kill();
  ASSERT_EQ(add("c", 7), 1007);
  const auto volume = unmount("c");
  node("c").restart_empty();
  for (const auto* each : {"a", "b"}) node(each).start();
  settle();
  boot("c", volume);
  expect_refusal("c");
  EXPECT_THAT(node("c").exit_message(), testing::HasSubstr(outdated_files_directory));

  cluster_->set_files_aside("c");
  settle();
  cluster_->world().run_for(3s);
  cluster_->journals.read(node("c"));
  EXPECT_TRUE(cluster_->journals.lists("INCRBY n 7"));
  EXPECT_FALSE(cluster_->journals.lists("INCRBY n 1000"));
  EXPECT_EQ(add("c", 0), 1000);
}

TEST_F(Directories, OneThatNoViewCanRefuseCountsNothingTwice) {
  for (const auto* pattern : {"'leader-leader'", "'leaderless'"}) {
    create("abc", {{"replication", pattern}});
    EXPECT_EQ(find_double_count(*cluster_, "kv", sim::random_stream{1}), "") << pattern;
    settle();
  }
}

TEST_F(Directories, CopiesAtOtherAddressesNeverDialTheOriginals) {
  for (const auto* founders : {"a", "abc"}) {
    create(founders);
    grow_to(4);
    for (std::uint64_t seed = 1; seed <= 4; ++seed) {
      deployment copies{plan_};
      EXPECT_EQ(find_dialed_original(*cluster_, copies, sim::random_stream{seed}), "") << founders;
    }
  }
}

TEST_F(Directories, ACopyReplacesItsOriginal) {
  create("abc");
  const auto original = unmount("c");
  boot("c", original, /*is_copy=*/true);
  settle();
  boot("c", original);
  expect_refusal("c");
}

TEST_F(Directories, ABackupOutlastsTheStartsOfItsOriginal) {
  for (const bool is_copy : {false, true}) {
    create("abc", {{"replication", "'leader-leader'"}});
    add("a", 7);
    const auto backup = unmount("b");
    for (int start = 0; start < 3; ++start) {
      node("b").restart();
      settle();
    }
    ASSERT_TRUE(cluster_->try_lose_disk("b"));
    boot("b", backup, is_copy);
    settle();
    EXPECT_EQ(add("b", 1), 8);
  }
}

TEST_F(Directories, CopiesOfAWholeClusterStartAgainAndAgain) {
  create("abc");
  add("a", 7);
  std::map<std::string, sim::disk_backup> volumes;
  for (const auto& each : cluster_->members()) volumes.emplace(each, unmount(each));
  for (int attempt = 0; attempt < 2; ++attempt) {
    // Each attempt is a history of its own.
    const auto file = cluster_->machines.at("a").file;
    admin_.reset();
    scenario plan;
    plan.seed = 2 + static_cast<std::uint64_t>(attempt);
    plan.file = file;
    cluster_.emplace(plan);
    for (const auto& each : volumes) node(each.first).kill();
    for (const auto& [name, volume] : volumes) boot(name, volume, /*is_copy=*/true);
    settle();
    EXPECT_EQ(add("b", 1), 8);
  }
}

// With seven nodes, the metadata group keeps its majority, and could name the empty directories.
TEST_F(Directories, TheVolumesOfAMajorityReturnAfterAnEmptyBoot) {
  for (const auto* nodes : {"abc", "abcdefg"}) {
    create(nodes, {{"replicas", "3"}});
    add("a", 7);
    std::map<std::string, sim::disk_backup> volumes;
    for (const auto each : cluster_->view()->replicas_of("kv", 0))
      if (const auto name = cluster_->view()->find(each)->name; volumes.size() < 2)
        volumes.emplace(name, unmount(name));
    for (const auto& each : volumes) node(each.first).restart_empty();
    cluster_->world().run_for(10s);
    for (const auto& each : volumes) node(each.first).kill();
    for (const auto& [name, volume] : volumes) boot(name, volume);
    settle();
    EXPECT_EQ(add("a", 1), 8) << nodes;
  }
}

// As do the directories of an older version of the framework.
TEST_F(Directories, OneWithoutAnIdGetsOne) {
  create("abc");
  add("a", 7);
  node("a").kill();
  ASSERT_TRUE(disk_of("a")->remove("cluster_id/DIRECTORY"));
  node("a").start();
  settle();
  EXPECT_EQ(add("a", 1), 8);
}

TEST_F(Directories, TheEmptyFirstNodeOfAGrownClusterWaitsForIt) {
  create("a");
  grow_to(3);
  add("a", 7);
  for (const auto& each : cluster_->members()) node(each).kill();
  node("a").restart_empty();
  cluster_->world().run_for(6s);
  EXPECT_EQ(add("a", 1), -1);
  EXPECT_THAT(cluster_->console().unready_reason("a"), testing::HasSubstr("the command init"));
  for (const auto& each : cluster_->members()) node(each).start();
  settle();
  EXPECT_EQ(add("a", 1), 8);
}

}  // namespace
}  // namespace understudy::swarm
