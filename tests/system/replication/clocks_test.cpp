// Tests clock skew with real kv processes: one wrong wall clock must not affect key expiry, and
// must be reported to the operator.
#include "tests/support/process_cluster.hpp"
#include "tests/support/redis_client.hpp"
#include "tests/support/skewed_clock.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sched.h>

#include <chrono>
#include <fcntl.h>
#include <fstream>
#include <linux/sched.h>
#include <map>
#include <string>
#include <unistd.h>
#include <vector>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;
using std::chrono::milliseconds;
using testing::AnyOf;
using testing::ContainsRegex;
using testing::HasSubstr;
using testing::Not;

/// Three nodes a, b and c. The clock of node a is one hour ahead or behind.
class WrongClock : public testing::TestWithParam<milliseconds> {
 protected:
  WrongClock() {
    for (const auto& node : cluster_.nodes()) {
      const auto& clock =
          clocks_.emplace(node, cluster_.directory() + "/" + node + ".clock").first->second;
      cluster_.set_environment(node, clock.environment());
    }
    clocks_.at("a").set_offset(GetParam());
    cluster_.start_all();
    EXPECT_NE(cluster_.wait_for_leader(), "");
  }

  /// Sends a Redis command to node b, regardless of which node is leader.
  std::string run(const std::vector<std::string>& command) const {
    return redis_client{cluster_.redis_port("b"), 20'000}.run(command).text;
  }
  void make_leader(const std::string& node) const {
    ASSERT_TRUE(eventually([&] {
      (void)cluster_.command(node, "lead --node " + node);
      return cluster_.wait_for_leader(1s) == node;
    })) << cluster_.output(node);
  }
  /// Expects the remaining TTL of `key` to match a `ttl` that was set at `since`. The
  /// tolerance of one minute allows for a slow test machine.
  void expect_remaining_ttl(const std::string& key, milliseconds ttl,
                            std::chrono::steady_clock::time_point since) const {
    const auto left = std::strtoll(run({"PTTL", key}).c_str(), nullptr, 10);
    const auto passed = std::chrono::steady_clock::now() - since;
    EXPECT_NEAR(static_cast<double>(left), static_cast<double>((ttl - passed) / milliseconds{1}),
                60'000)
        << key;
  }

  process_cluster cluster_;
  std::map<std::string, skewed_clock> clocks_;
};

TEST_P(WrongClock, DoesNotAffectExpiryUnderAnyLeader) {
  const auto begun = std::chrono::steady_clock::now();
  make_leader("b");
  EXPECT_EQ(run({"SET", "k", "v", "EX", "1800"}), "OK");
  EXPECT_EQ(run({"SET", "lock", "A", "NX", "PX", "1800000"}), "OK");
  EXPECT_EQ(run({"SET", "short", "v", "PX", "100"}), "OK");
  EXPECT_TRUE(eventually([&] { return run({"EXISTS", "short"}) == "0"; }));
  make_leader("a");
  expect_remaining_ttl("k", 30min, begun);
  EXPECT_EQ(run({"SET", "lock", "B", "NX", "PX", "1800000"}), "");
  EXPECT_EQ(run({"EXISTS", "short"}), "0");
  EXPECT_EQ(run({"SET", "by-a", "v", "EX", "1800"}), "OK");
  clocks_.at("a").set_offset(-GetParam());
  expect_remaining_ttl("by-a", 30min, begun);
  make_leader("c");
  expect_remaining_ttl("k", 30min, begun);
  expect_remaining_ttl("by-a", 30min, begun);
  EXPECT_EQ(run({"GET", "lock"}), "A");
}

TEST_P(WrongClock, IsReportedInLogsStatusAndMetrics) {
  const bool ahead = GetParam() > 0s;
  // The reported offset may be slightly under one hour, because clock readings from peers arrive
  // with a delay.
  const auto text = "the clock of a is 3(600|59[0-9])[.][0-9] s " +
                    std::string{ahead ? "ahead of" : "behind"} + " the other nodes' clocks";
  const testing::Matcher<std::string> matcher = ContainsRegex(text);
  for (const auto& node : cluster_.nodes())
    EXPECT_TRUE(eventually([&] { return matcher.Matches(cluster_.output(node)); }))
        << cluster_.output(node);
  EXPECT_THAT(
      cluster_.command("b", "status").output,
      ContainsRegex(std::string{"the clock of a is off by "} + (ahead ? "[+]" : "-") + "3[56]"));
  EXPECT_THAT(
      cluster_.http_get("b", "/metrics"),
      ContainsRegex("clock_offset_seconds.node=.a.. " + std::string{ahead ? "3" : "-3"} + "[56]"));
}

// All nodes are down for two hours. The majority of the clocks determines the length of the outage.
TEST_P(WrongClock, DoesNotDetermineTheLengthOfAFullOutage) {
  const auto begun = std::chrono::steady_clock::now();
  EXPECT_EQ(run({"SET", "an-hour", "v", "EX", "3600"}), "OK");
  EXPECT_EQ(run({"SET", "half-a-day", "v", "EX", "43200"}), "OK");
  for (const auto& node : cluster_.nodes()) cluster_.kill_hard(node);
  for (const auto& [node, clock] : clocks_) clock.set_offset(2h + (node == "a" ? GetParam() : 0s));
  cluster_.start_all();
  EXPECT_TRUE(cluster_.wait_until_ready());  // Nodes a and c can elect a leader before b listens.
  EXPECT_EQ(run({"EXISTS", "an-hour"}), "0");
  expect_remaining_ttl("half-a-day", 10h, begun);
}

// CLOCK_BOOTTIME includes the time that a machine was suspended, and CLOCK_MONOTONIC does not. A
// node that mixed the two clocks would appear permanently stalled after a suspend.
TEST(SuspendedMachine, IsNotReportedAsStalled) {
  const int own_time = ::open("/proc/self/ns/time_for_children", O_RDONLY | O_CLOEXEC);
  if (::unshare(CLONE_NEWTIME) != 0) GTEST_SKIP() << "a namespace for the time needs root";
  std::ofstream{"/proc/self/timens_offsets"} << "boottime 3600 0\n";
  process_cluster cluster;
  cluster.start_all();
  ASSERT_EQ(::setns(own_time, CLONE_NEWTIME), 0);
  ::close(own_time);
  const bool led = !cluster.wait_for_leader().empty();
  for (const auto& node : cluster.nodes()) {
    EXPECT_TRUE(led) << cluster.output(node);
    EXPECT_THAT(cluster.output(node),
                Not(AnyOf(HasSubstr("has been busy with"), HasSubstr("not run"))));
  }
}

INSTANTIATE_TEST_SUITE_P(By, WrongClock, testing::Values(1h, -1h), [](const auto& about) {
  return about.param > 0s ? std::string{"AnHourAhead"} : std::string{"AnHourBehind"};
});

}  // namespace
}  // namespace understudy::test
