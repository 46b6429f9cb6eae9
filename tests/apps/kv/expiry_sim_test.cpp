// Tests key expiry in a simulated cluster with clock skew. Expiry follows the group clock, and not
// the wall clock of the current leader.
#include <understudy/testing.hpp>

#include "apps/kv/commands/commands.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "apps/kv/kv.capnp.h"

namespace kv {
namespace {

using namespace std::chrono_literals;
using std::chrono::milliseconds;
using words = std::vector<std::string>;
using answer = understudy::call_result<Reply>;

answer send(understudy::simulated_cluster& cluster, std::string_view at, const words& arguments,
            unsigned client = 0, const understudy::submit_options& options = {}) {
  return cluster.client_at(at, client)
      .call<Command, Reply>(
          [&](Command::Builder command) {
            auto list = command.initArguments(static_cast<unsigned>(arguments.size()));
            for (unsigned i = 0; i < list.size(); ++i)
              list.set(
                  i, {reinterpret_cast<const kj::byte*>(arguments[i].data()), arguments[i].size()});
          },
          options);
}

std::string text_of(const answer& call) {
  if (!call.done()) return "no answer";
  const auto reply = call.reply();
  if (reply.isNil()) return "nil";
  if (reply.isOk()) return "OK";
  if (reply.isInteger()) return std::to_string(reply.getInteger());
  if (reply.isError()) return reply.getError();
  if (!reply.isBulk()) return "?";
  return {reinterpret_cast<const char*>(reply.getBulk().begin()), reply.getBulk().size()};
}

/// Three simulated nodes. The parameter is the offset of the wall clock of node a.
class Expiry : public ::testing::TestWithParam<milliseconds> {
 protected:
  void SetUp() override {
    cluster.node("a").clock().jump(GetParam());
    ASSERT_TRUE(cluster.wait_for_leader());
    cluster.advance(1s);
  }
  std::string run(const words& arguments, const understudy::submit_options& options = {}) {
    auto call = send(cluster, "b", arguments, 0, options);
    EXPECT_TRUE(cluster.advance_until([&] { return call.completed(); }, 5s));
    return text_of(call);
  }
  void make_leader(const std::string& node) {
    ASSERT_TRUE(cluster.transfer_leadership(node)) << node;
  }

  understudy::simulated_cluster cluster{{.seed = understudy::test_seed()}, make_service};
};

TEST_P(Expiry, AKeyKeepsItsTtlAcrossLeaderChanges) {
  make_leader("b");
  EXPECT_EQ(run({"SET", "k", "v", "EX", "60"}), "OK");
  make_leader("a");
  EXPECT_EQ(run({"GET", "k"}), "v");
  EXPECT_EQ(run({"SET", "by-a", "v", "PX", "60000"}), "OK");
  cluster.advance(15s);
  make_leader("c");
  EXPECT_EQ(run({"GET", "k"}), "v");
  EXPECT_EQ(run({"GET", "by-a"}), "v");
  cluster.advance(46s);
  EXPECT_EQ(run({"GET", "k"}), "nil");
  make_leader("a");
  EXPECT_EQ(run({"GET", "k"}), "nil");
  EXPECT_EQ(run({"GET", "by-a"}), "nil");
}

TEST_P(Expiry, ALockHasOneHolderAcrossLeaderChanges) {
  make_leader("b");
  EXPECT_EQ(run({"SET", "lock", "A", "NX", "PX", "30000"}), "OK");
  make_leader("a");
  EXPECT_EQ(run({"SET", "lock", "B", "NX", "PX", "30000"}), "nil");
  cluster.advance(15s);
  EXPECT_EQ(run({"SET", "lock", "B", "NX", "PX", "30000"}), "nil");
  cluster.advance(15s);
  EXPECT_EQ(run({"SET", "lock", "B", "NX", "PX", "30000"}), "OK");
}

TEST_P(Expiry, ALockSurvivesAClockJumpOnTheLeader) {
  make_leader("a");
  EXPECT_EQ(run({"SET", "lock", "A", "NX", "PX", "30000"}), "OK");
  cluster.node("a").clock().jump(-2 * GetParam());
  cluster.advance(10s);
  EXPECT_EQ(run({"SET", "lock", "B", "NX", "PX", "30000"}), "nil");
  cluster.advance(21s);
  EXPECT_EQ(run({"SET", "lock", "B", "NX", "PX", "30000"}), "OK");
}

TEST_P(Expiry, FollowerReadsUseTheGroupClock) {
  make_leader("b");
  EXPECT_EQ(run({"SET", "k", "v", "EX", "10"}), "OK");
  cluster.advance(1s);
  for (const auto& how :
       {understudy::read_policy{.mode = understudy::read_policy::kind::local},
        understudy::read_policy{.mode = understudy::read_policy::kind::bounded}}) {
    auto there = send(cluster, "a", {"GET", "k"}, 0, {.reads = how});
    ASSERT_TRUE(cluster.advance_until([&] { return there.completed(); }, 5s));
    EXPECT_EQ(text_of(there), "v");
  }
  cluster.advance(10s);
  for (const auto& how :
       {understudy::read_policy{.mode = understudy::read_policy::kind::local},
        understudy::read_policy{.mode = understudy::read_policy::kind::bounded}}) {
    auto there = send(cluster, "a", {"GET", "k"}, 0, {.reads = how});
    ASSERT_TRUE(cluster.advance_until([&] { return there.completed(); }, 5s));
    EXPECT_EQ(text_of(there), "nil");
  }
}

TEST_P(Expiry, TtlsElapseWhileAllNodesAreDown) {
  make_leader("a");
  EXPECT_EQ(run({"SET", "an-hour", "v", "EX", "3600"}), "OK");
  EXPECT_EQ(run({"SET", "two-days", "v", "EX", "172800"}), "OK");
  for (const auto& node : cluster.nodes()) cluster.node(node).crash();
  cluster.advance(24h);
  for (const auto& node : cluster.nodes()) cluster.node(node).restart();
  ASSERT_TRUE(cluster.wait_for_leader());
  EXPECT_EQ(run({"GET", "an-hour"}), "nil");
  EXPECT_EQ(run({"GET", "two-days"}), "v");
}

INSTANTIATE_TEST_SUITE_P(ClockOffsets, Expiry, ::testing::Values(60s, -60s, 2h, -2h, 100h, -100h));

/// A workload that checks expiry as clients observe it: a lock has one holder at a time, no key
/// expires early, and no expired key reappears. Each key is set once. All times are simulated time.
class expiry_checker {
 public:
  explicit expiry_checker(understudy::simulated_cluster& cluster) : cluster_(cluster) {}

  void take_lock(const std::string& node) {
    if (paused(node)) return;
    const auto begun = cluster_.now();
    auto call = send(cluster_, node, {"SET", "lock", node, "NX", "PX", "2000"}, 1);
    call.then([this, begun](const answer& ended) {
      if (text_of(ended) != "OK") return;
      const auto now = cluster_.now();
      for (const auto& [since, acquired_at] : acquisitions_)
        EXPECT_GE(std::max(now - since, acquired_at - begun), lifetime_min(2s))
            << "the lock has two holders";
      acquisitions_.emplace_back(begun, now);
    });
  }
  void set_key(const std::string& node) {
    if (paused(node)) return;
    const auto name = "k" + std::to_string(keys_.size());
    const auto begun = cluster_.now();
    keys_.push_back({});
    auto call = send(cluster_, node, {"SET", name, "v", "PX", "1500"}, 2);
    call.then([this, begun, number = keys_.size() - 1](const answer& ended) {
      if (text_of(ended) == "OK") keys_[number].set = begun;
    });
  }
  void read_key(const std::string& node, std::size_t number) {
    if (paused(node) || !keys_[number].set) return;
    const auto begun = cluster_.now();
    auto call = send(cluster_, node, {"GET", "k" + std::to_string(number)}, 3);
    call.then([this, begun, number](const answer& ended) {
      auto& key = keys_[number];
      const auto text = text_of(ended);
      const bool came_back = text == "v" && key.gone && begun > *key.gone;
      EXPECT_FALSE(came_back) << "k" << number;
      if (text != "nil") return;
      EXPECT_GE(cluster_.now() - *key.set, lifetime_min(1500ms))
          << "k" << number << " expired early";
      key.gone = std::min(key.gone.value_or(cluster_.now()), cluster_.now());
      ++gone;
    });
  }
  std::size_t keys() const { return keys_.size(); }

  std::size_t gone = 0;

 private:
  struct key {
    /// When the key's SET was sent. Empty until the SET is acknowledged.
    std::optional<understudy::duration> set;
    std::optional<understudy::duration> gone;  ///< When a read first returned nil.
  };
  /// Returns the shortest acceptable lifetime for a TTL. Clock corrections change the rate by up to
  /// 1%, and a new leader's group clock can be off by a few message delays.
  static understudy::duration lifetime_min(understudy::duration ttl) {
    return ttl * 99 / 100 - 20ms;
  }

  /// Returns true if `node` is paused, in which case a client on that node would be paused too.
  bool paused(const std::string& node) { return cluster_.node(node).paused(); }

  understudy::simulated_cluster& cluster_;
  std::vector<key> keys_;
  std::vector<std::pair<understudy::duration, understudy::duration>>
      acquisitions_;  ///< For each lock acquisition, the times of the request and the reply.
};

/// Returns the seed's fault plan, changed so that only the wall clock of node a jumps, by hours.
understudy::fault_plan with_one_wrong_clock(const understudy::cluster_options& how) {
  auto plan = understudy::fault_plan_of(how);
  std::erase_if(plan.faults, [](const understudy::fault& f) {
    // Expiry relies on accurate monotonic clocks.
    return f.kind == understudy::fault_kind::clock_drift;
  });
  for (auto& each : plan.faults)
    if (each.kind == understudy::fault_kind::clock_jump) each.nodes = {"a"};
  for (understudy::duration at = 500ms; at < how.fault_duration; at += 3s)
    plan.faults.push_back(
        {at, 0s, understudy::fault_kind::clock_jump, {"a"}, at % 2s == 0s ? 9e6 : -7e6});
  std::ranges::sort(plan.faults, {}, &understudy::fault::at);
  return plan;
}

TEST(ExpirySweep, KeysNeverExpireEarlyOrReappear) {
  understudy::sweep({.fault_intensity = understudy::intensity::rough, .fault_duration = 15s}, 12,
                    [](const understudy::cluster_options& how) {
                      auto with = how;
                      with.plan = with_one_wrong_clock(how);
                      understudy::simulated_cluster cluster{with, make_service};
                      expiry_checker watch{cluster};
                      std::size_t turn = 0;
                      cluster.run_every(37ms, [&] {
                        ++turn;
                        const auto& nodes = cluster.nodes();
                        watch.take_lock(nodes[turn % 3]);
                        if (turn % 4 == 0) watch.set_key(nodes[turn / 4 % 3]);
                        for (std::size_t back = 1; back <= 20; back += 3)
                          if (watch.keys() > back)
                            watch.read_key(nodes[(turn + back) % 3], watch.keys() - back);
                        return cluster.now() < 18s;
                      });
                      cluster.run_safety_phase();
                      cluster.run_liveness_phase();
                      EXPECT_GT(watch.gone, 0u);
                    });
}

}  // namespace
}  // namespace kv
