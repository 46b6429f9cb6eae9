// Tests client requests with slow handlers in the simulated cluster, under every pattern.
#include <understudy/testing.hpp>

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <map>
#include <vector>

#include "tests/support/record_counter.capnp.h"

namespace understudy {
namespace {

using namespace std::chrono_literals;

struct SlowRequests : testing::TestWithParam<replication_pattern> {
  /// Add takes 40 ms, and records its amount in `runs`. Get takes no time.
  service slow_counter() {
    service result{"counter"};
    result.on<counter::Add, counter::Total>(
        [](counter::Add::Reader add) { return add.getName(); },
        [this](record<counter::Total>& total, counter::Add::Reader add, counter::Total::Builder) {
          simulate_work(40ms);
          runs.push_back(add.getAmount());
          total.edit().setValue(total.read().getValue() + 1);
        });
    result.on<counter::Get, counter::Total>(
        [](counter::Get::Reader get) { return get.getName(); },
        [](record<counter::Total>& total, counter::Get::Reader, counter::Total::Builder reply) {
          total.read_only();
          reply.setValue(total.read().getValue());
        });
    return result;
  }

  std::vector<call_result<capnp::AnyPointer>> send_pipeline(const std::string& node, int count) {
    std::vector<simulated_client::request_builder> requests;
    for (int i = 0; i < count; ++i)
      requests.emplace_back([i](message::Request::Builder request) {
        request.setType(capnp::typeId<counter::Add>());
        auto add = request.getBody().initAs<counter::Add>();
        add.setName("hot");
        add.setAmount(i);
      });
    return cluster.client_at(node).pipeline(requests);
  }
  call_result<counter::Total> get(const std::string& node, const char* name) {
    return cluster.client_at(node, 1).call<counter::Get, counter::Total>(
        [name](auto request) { request.setName(name); });
  }
  void SetUp() override {
    cluster.advance(5s);
    for (const auto& node : cluster.nodes()) ASSERT_TRUE(get(node, "light").wait().done());
  }

  std::vector<std::int64_t> runs;
  simulated_cluster cluster{
      {.seed = test_seed(), .timing = *timing::profile("lan"), .replication = GetParam()},
      [this] { return slow_counter(); }};
};

TEST_P(SlowRequests, DelayNoOtherClientAndRunAtMostOnceInOrder) {
  const bool has_leader = GetParam() == replication_pattern::leader_follower;
  const auto epoch_before = has_leader ? cluster.latest_leadership()->epoch : epoch{};
  auto calls = send_pipeline("b", 1000);
  for (std::size_t i = 0; cluster.client_at("b").pending_count() > 0; ++i) {
    const auto sent_at = cluster.now();
    const auto light = get(cluster.nodes()[i % 3], "light").wait();
    ASSERT_TRUE(light.done()) << light.error_message();
    ASSERT_LT(cluster.now() - sent_at, 250ms);
    cluster.advance(10ms);
  }
  std::vector<std::int64_t> done;
  for (std::size_t i = 0; i < calls.size(); ++i) {
    if (calls[i].done()) done.push_back(static_cast<std::int64_t>(i));
    ASSERT_FALSE(calls[i].outcome() == outcome_kind::unknown)
        << i << ": " << calls[i].error_message();
  }
  cluster.advance(2s);
  EXPECT_EQ(runs, done);
  EXPECT_GT(done.size(), 70u);
  if (has_leader) {
    EXPECT_EQ(cluster.latest_leadership()->epoch, epoch_before);
  }
}

TEST_P(SlowRequests, HaveTruthfulOutcomesIfTheirNodeStopsBetweenSlices) {
  const bool has_leader = GetParam() == replication_pattern::leader_follower;
  const std::string stopped = has_leader ? cluster.leader() : "b";
  const std::string other = stopped == "a" ? "c" : "a";
  const auto origin = has_leader ? other : stopped;
  auto calls = send_pipeline(origin, 30);
  cluster.advance(200ms);
  ASSERT_TRUE(cluster.node(stopped).stop());
  cluster.advance(10s);
  for (std::size_t i = 0; i < calls.size(); ++i) {
    const auto count = std::ranges::count(runs, static_cast<std::int64_t>(i));
    EXPECT_LE(count, calls[i].rejected() ? 0 : 1) << i;
    EXPECT_TRUE(calls[i].done() ? count == 1 : origin == stopped) << calls[i].error_message();
  }
}

constexpr std::array pattern_names{"leader_follower", "leader_leader", "leaderless"};

INSTANTIATE_TEST_SUITE_P(AllPatterns, SlowRequests,
                         testing::Values(replication_pattern::leader_follower,
                                         replication_pattern::leader_leader,
                                         replication_pattern::leaderless),
                         [](const auto& pattern) { return pattern_names[pattern.index]; });

}  // namespace
}  // namespace understudy
