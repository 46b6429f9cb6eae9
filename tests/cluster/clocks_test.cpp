// Real nodes, one of them without NTP: no machine's clock decides alone what a key holds.
#include "tests/cluster/process_cluster.hpp"
#include "tests/cluster/redis_client.hpp"
#include "tests/support/skewed_clock.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sched.h>

#include <chrono>
#include <fcntl.h>
#include <fstream>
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

/// {a, b, c}; the clock of a is an hour off.
class WrongClock : public testing::TestWithParam<milliseconds> {
 protected:
  WrongClock() {
    for (const auto& node : cluster_.nodes()) {
      const auto& made =
          clocks_.emplace(node, cluster_.directory() + "/" + node + ".clock").first->second;
      cluster_.set_environment(node, made.environment());
    }
    clocks_.at("a").set_offset(GetParam());
    cluster_.start_all();
    EXPECT_NE(cluster_.wait_for_leader(), "");
  }

  /// Asks b, whoever leads.
  std::string run(const std::vector<std::string>& command) const {
    return redis_client{cluster_.redis_port("b"), 20'000}.run(command).text;
  }
  void lead(const std::string& node) const {
    ASSERT_TRUE(eventually([&] {
      (void)cluster_.command(node, "lead --node " + node);
      return cluster_.wait_for_leader(1s) == node;
    })) << cluster_.output(node);
  }
  /// A key that was set with `lives` since then. The test may be slow, but not by minutes.
  void expect_left(const std::string& key, milliseconds lives,
                   std::chrono::steady_clock::time_point since) const {
    const auto left = std::strtoll(run({"PTTL", key}).c_str(), nullptr, 10);
    const auto passed = std::chrono::steady_clock::now() - since;
    EXPECT_NEAR(static_cast<double>(left), static_cast<double>((lives - passed) / milliseconds{1}),
                60'000)
        << key;
  }

  process_cluster cluster_;
  std::map<std::string, skewed_clock> clocks_;
};

TEST_P(WrongClock, DecidesNothingWhoeverLeads) {
  const auto begun = std::chrono::steady_clock::now();
  lead("b");
  EXPECT_EQ(run({"SET", "k", "v", "EX", "1800"}), "OK");
  EXPECT_EQ(run({"SET", "lock", "A", "NX", "PX", "1800000"}), "OK");
  EXPECT_EQ(run({"SET", "short", "v", "PX", "100"}), "OK");
  EXPECT_TRUE(eventually([&] { return run({"EXISTS", "short"}) == "0"; }));
  lead("a");
  expect_left("k", 30min, begun);
  EXPECT_EQ(run({"SET", "lock", "B", "NX", "PX", "1800000"}), "");
  EXPECT_EQ(run({"EXISTS", "short"}), "0");
  EXPECT_EQ(run({"SET", "by-a", "v", "EX", "1800"}), "OK");
  clocks_.at("a").set_offset(-GetParam());
  expect_left("by-a", 30min, begun);
  lead("c");
  expect_left("k", 30min, begun);
  expect_left("by-a", 30min, begun);
  EXPECT_EQ(run({"GET", "lock"}), "A");
}

TEST_P(WrongClock, IsNamed) {
  const bool ahead = GetParam() > 0s;
  // By a little less than an hour: what other clocks show is known only as it was when they told.
  const auto text = "the clock of a is 3(600|59[0-9])[.][0-9] s " +
                    std::string{ahead ? "ahead of" : "behind"} + " the other nodes' clocks";
  const testing::Matcher<std::string> says = ContainsRegex(text);
  for (const auto& node : cluster_.nodes())
    EXPECT_TRUE(eventually([&] { return says.Matches(cluster_.output(node)); }))
        << cluster_.output(node);
  EXPECT_THAT(cluster_.command("b", "status").output, ContainsRegex(text));
  EXPECT_THAT(
      cluster_.http_get("b", "/metrics"),
      ContainsRegex("clock_ahead_seconds.member=.a.. " + std::string{ahead ? "3" : "-3"} + "[56]"));
}

// All machines are off for two hours. What most clocks say then is how long.
TEST_P(WrongClock, DoesNotSayHowLongAllWereDown) {
  const auto begun = std::chrono::steady_clock::now();
  EXPECT_EQ(run({"SET", "an-hour", "v", "EX", "3600"}), "OK");
  EXPECT_EQ(run({"SET", "half-a-day", "v", "EX", "43200"}), "OK");
  for (const auto& node : cluster_.nodes()) cluster_.kill_hard(node);
  for (const auto& [node, clock] : clocks_) clock.set_offset(2h + (node == "a" ? GetParam() : 0s));
  cluster_.start_all();
  EXPECT_NE(cluster_.wait_for_leader(), "");
  EXPECT_EQ(run({"EXISTS", "an-hour"}), "0");
  expect_left("half-a-day", 10h, begun);
}

// One clock of the kernel counts the time in which a machine was suspended, the others do not. A
// node that mixes them is at work for ever afterwards.
TEST(SuspendedMachine, IsNotTakenForWork) {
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
    EXPECT_THAT(cluster.output(node), Not(AnyOf(HasSubstr("has been at"), HasSubstr("not run"))));
  }
}

INSTANTIATE_TEST_SUITE_P(By, WrongClock, testing::Values(1h, -1h), [](const auto& about) {
  return about.param > 0s ? std::string{"AnHourAhead"} : std::string{"AnHourBehind"};
});

}  // namespace
}  // namespace understudy::test
