// A disk that goes back in time: a backup is put back, as files or as the whole disk, or another
// replica's files are copied there. What a majority had acknowledged stays.
#include "actors/leader_follower/recovery/recovery_state.hpp"
#include "runtime/simulation/gtest.hpp"
#include "runtime/simulation/ports/sim_disk.hpp"
#include "tests/leader_follower/sim_cluster.hpp"

#include <gtest/gtest.h>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;

/// Whether the files show that they are copies.
class OlderDisk : public testing::TestWithParam<bool> {
 protected:
  void SetUp() override {
    ASSERT_TRUE(cluster_.wait_for_leader(2s));
    leader_ = cluster_.leader();
    for (const auto& name : sim().nodes())
      if (name != leader_) (b_.empty() ? b_ : c_) = name;
    write_for(500ms);
  }
  simulation& sim() { return cluster_.sim(); }
  sim::node& node(const std::string& name) { return sim().node(name); }
  std::uint64_t reached(coverage_point what) { return sim().coverage().count(what); }
  void write_for(duration length) {
    cluster_.start_clients();
    sim().run_for(length);
  }
  /// As it is while the node is stopped; then it runs on.
  sim::disk_backup back_up(const std::string& name) {
    EXPECT_TRUE(node(name).stop());
    auto then = node(name).disk().back_up();
    node(name).start();
    sim().run_for(1s);
    return then;
  }
  bool counts(const std::string& name) {
    auto found = load_recovery_state(*cluster_.disk_of(name), "lists/standing");
    return found && found->counts_for_quorum();
  }
  void expect_counts(const std::string& name) {
    EXPECT_TRUE(sim().run_until([&] { return counts(name); }, 5s)) << name;
  }
  void expect_nothing_lost() {
    write_for(500ms);
    cluster_.finish();
  }

  sim_cluster cluster_{{.seed = test_seed()}};
  std::string leader_;
  std::string b_;
  std::string c_;
};

INSTANTIATE_TEST_SUITE_P(All, OlderDisk, testing::Bool(),
                         [](const auto& kind) { return kind.param ? "Files" : "Image"; });

// c is down while a and b commit; then b's disk is put back, and a fails. b and c would be a
// majority that knows of nothing.
TEST_P(OlderDisk, DoesNotElectOneThatLacksWhatItHadAcknowledged) {
  const auto then = back_up(b_);
  node(c_).kill();
  write_for(1s);
  ASSERT_TRUE(node(b_).stop());
  node(b_).disk().restore(then, GetParam());
  node(leader_).kill();
  node(b_).start();
  node(c_).start();
  EXPECT_FALSE(cluster_.wait_for_leader(5s));
  node(leader_).start();
  EXPECT_TRUE(cluster_.wait_for_leader(5s));
  expect_counts(b_);
  EXPECT_EQ(reached(coverage_point::disk_rolled_back), 1u);
  expect_nothing_lost();
}

TEST_P(OlderDisk, IsFilledAgainWhileTheOthersLive) {
  const auto then = back_up(b_);
  write_for(1s);
  ASSERT_TRUE(node(b_).stop());
  node(b_).disk().restore(then, GetParam());
  node(b_).start();
  ASSERT_TRUE(sim().run_until([&] { return reached(coverage_point::admitted) > 0; }, 5s));
  expect_counts(b_);
  node(c_).kill();
  write_for(500ms);
  node(c_).start();
  expect_nothing_lost();
}

// The image was taken of a running disk, and no start came after it: only the leader knows.
TEST_P(OlderDisk, IsFoundOutByTheLeaderThatItHadAnswered) {
  const auto then = node(b_).disk().back_up();
  write_for(1s);
  node(b_).crash();
  node(b_).disk().restore(then, GetParam());
  node(b_).start();
  ASSERT_TRUE(sim().run_until([&] { return reached(coverage_point::admitted) > 0; }, 5s));
  expect_counts(b_);
  expect_nothing_lost();
}

TEST_P(OlderDisk, OfAFormerLeaderIsNoLeaders) {
  const auto then = back_up(leader_);
  const auto former = leader_;
  write_for(1s);
  node(former).crash();
  node(former).disk().restore(then, GetParam());
  node(former).start();
  expect_nothing_lost();
  expect_counts(former);
}

// A cluster moves to other machines: all files are copied, none is older than another.
TEST_F(OlderDisk, AllCopiedElectByAllTheirVotes) {
  for (const auto& name : sim().nodes()) ASSERT_TRUE(node(name).stop());
  for (const auto& name : sim().nodes())
    node(name).disk().restore(node(name).disk().back_up(), true);
  node(b_).start();
  node(c_).start();
  EXPECT_FALSE(cluster_.wait_for_leader(3s)) << "the third may have what they lack";
  node(leader_).start();
  ASSERT_TRUE(cluster_.wait_for_leader(5s));
  for (const auto& name : sim().nodes()) expect_counts(name);
  expect_nothing_lost();
}

TEST_F(OlderDisk, WithAnotherReplicasFilesIsNobodysVoteTwice) {
  node(b_).crash();
  node(b_).disk().restore(node(leader_).disk().back_up(), true);
  node(b_).start();
  ASSERT_TRUE(sim().run_until([&] { return reached(coverage_point::admitted) > 0; }, 5s));
  expect_nothing_lost();
}

}  // namespace
}  // namespace understudy::test
