// Tests that leaderships move away from slow nodes, and that the nodes name the cause.
#include <understudy/testing.hpp>

#include "runtime/node/context.hpp"
#include "tests/support/record_counter.hpp"

#include <gmock/gmock.h>

#include "tests/support/record_counter.capnp.h"

namespace understudy {
namespace {

using namespace std::chrono_literals;

class SlowNode : public testing::Test {
 protected:
  void start(const char* profile, std::map<std::string, unsigned> priorities = {}) {
    cluster_options options{.nodes = 3, .seed = test_seed(), .priorities = std::move(priorities)};
    options.timing = *timing::profile(profile);
    cluster.emplace(options, record_counter_service());
    cluster->advance(30 * options.timing.election_timeout_min);
    first = cluster->leader();
  }

  void write_for(duration length) {
    for (const auto end = cluster->now() + length; cluster->now() < end; cluster->advance(200ms))
      (void)cluster->client_at(first == "a" ? "b" : "a")
          .call<counter::Add, counter::Total>([](auto add) { add.setAmount(1); });
  }

  void set_links_of_first(const sim::link_rules& rules) {
    for (const auto& other : cluster->nodes())
      cluster->network().rules_for(first, other) = cluster->network().rules_for(other, first) =
          rules;
  }

  void expect_notice(const std::string& part) {
    const auto node = cluster->node(first).context();
    std::string text;
    for (const auto& each : node->notices->all(node->ports.clock->now()))
      text += each.reason + "; " + each.next_step + "\n";
    EXPECT_THAT(text, testing::HasSubstr(part));
  }

  std::optional<simulated_cluster> cluster;
  std::string first;  ///< The first leader.
};

TEST_F(SlowNode, ASlowDiskOutweighsAPriorityUntilItRecovers) {
  start("lan", {{"a", 10}});
  cluster->node("a").disk().set_slowdown(1000);
  write_for(15s);
  EXPECT_NE(cluster->leader(), "a");
  expect_notice("the disk of a is slow: a sync takes 200 ms");
  cluster->node("a").disk().heal();
  write_for(30s);
  EXPECT_EQ(cluster->leader(), "a");
}

TEST_F(SlowNode, ANoticeRoundsTheSyncTimeOfAVeryFastDisk) {
  start("lan");
  for (const auto& name : cluster->nodes())
    cluster->node(name).disk().set_slowdown(name == first ? 1000 : 0.01);
  write_for(15s);
  expect_notice("ms, and 0.0 ms on most nodes");
}

TEST_F(SlowNode, AStoppedDiskMovesTheLeadershipWithinTheRequestTimeout) {
  start("wan");
  cluster->node(first).clock().set_step_per_reading(1ns);  // No two real readings are equal.
  cluster->node(first).disk().hang();
  write_for(timing::profile("wan")->request_timeout);
  EXPECT_NE(cluster->leader(), first);
  write_for(2 * timing::profile("wan")->request_timeout);
  expect_notice("has been stalled");
  auto local = cluster->client_at(first).call<counter::Add, counter::Total>(
      [](auto add) { add.setAmount(1); });
  cluster->advance(3s);
  EXPECT_TRUE(local.done());
}

TEST_F(SlowNode, TheLeadershipDoesNotReturnToALossyNode) {
  start("lan", {{"a", 10}});
  set_links_of_first({.loss = 0.25});
  write_for(30s);
  EXPECT_FALSE(cluster->advance_until([&] { return cluster->leader() == "a"; }, 60s));
}

TEST_F(SlowNode, ADistantLeaderGivesWay) {
  start("lan");
  set_links_of_first({.delay_min = 40ms, .delay_max = 40ms});
  cluster->advance(30s);
  EXPECT_NE(cluster->leader(), first);
}

TEST_F(SlowNode, APriorityOutweighsDistance) {
  start("lan", {{"a", 10}});
  set_links_of_first({.delay_min = 40ms, .delay_max = 40ms});
  EXPECT_FALSE(cluster->advance_until([&] { return cluster->leader() != "a"; }, 60s));
}

TEST_F(SlowNode, EquallySlowNodesKeepTheirLeader) {
  start("lan");
  const auto before = cluster->latest_leadership()->epoch;
  for (const auto& name : cluster->nodes()) cluster->node(name).disk().set_slowdown(300);
  cluster->network().set_delay(40ms, 45ms);
  cluster->network().set_loss(0.01);
  write_for(5min);
  EXPECT_EQ(cluster->latest_leadership()->epoch, before);
}

TEST_F(SlowNode, ANoticeNamesTheProfileThatFits) {
  start("local");
  cluster->network().set_delay(80ms, 80ms);
  cluster->advance(5s);
  expect_notice("set profile = \"lan\"");
}

}  // namespace
}  // namespace understudy
