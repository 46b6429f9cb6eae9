#include "actors/entity/delivery_linger.hpp"
#include "runtime/entity/entity_host.hpp"
#include "tests/actors/entity/courier_cluster.hpp"

#include <set>

namespace courier {
namespace {

using namespace std::chrono_literals;

class DeliveryLinger : public testing::Test {
 protected:
  /// Runs a pass with `deliveries`, and returns how long a single message then waits.
  us::duration pass(std::int64_t deliveries, std::uint64_t unawaited_sends = 10'000) {
    linger_.start_pass(now_, unawaited_sends);
    while (deliveries-- > 0) linger_.on_delivery();
    linger_.start_pass(now_, unawaited_sends);
    return std::max(linger_.due_at(1), now_) - now_;
  }

  us::entities::delivery_linger linger_;
  us::time_point now_{1h};
};

TEST_F(DeliveryLinger, DelaysNeitherFewChannelsNorBacklogsNorFlows) {
  EXPECT_EQ(pass(1), 0ms);
  EXPECT_GT(pass(48), 0ms);
  EXPECT_LE(linger_.due_at(1000), now_);
  EXPECT_EQ(pass(48, /*unawaited_sends=*/10), 0ms);
}

TEST_F(DeliveryLinger, IsBoundedAndNeverExtended) {
  EXPECT_EQ(pass(10'000), 100ms);
  now_ += 1ms;
  EXPECT_EQ(pass(10'000), 99ms);
}

TEST_F(DeliveryLinger, EndsUnderALightLoad) {
  auto wait = pass(48);
  ASSERT_GT(wait, 0ms);
  for (int i = 0; i < 10; ++i) {
    now_ += wait;
    wait = pass(wait / 3ms);
  }
  EXPECT_EQ(wait, 0ms);
}

constexpr unsigned scattering_sources = 64;

/// Makes each source send one message to its own sink, and waits for the calls.
void scatter(courier_cluster& cluster) {
  const auto call = [&](unsigned i) {
    return cluster.client_at("a").call<Emit>(us::ref<source>{std::to_string(i)}, [i](auto emit) {
      emit.setTo("to" + std::to_string(i));
      emit.setAsNote(true);
    });
  };
  std::vector<decltype(call(0))> calls;
  for (unsigned i = 0; i < scattering_sources; ++i) calls.push_back(call(i));
  for (const auto& each : calls) ASSERT_TRUE(each.wait().done());
}

TEST(ScatteredMessages, ShareBatchesAndSurviveACrash) {
  constexpr unsigned rounds = 30;
  courier_cluster cluster{{.partitions = 12}};
  cluster.advance(5s);
  for (unsigned i = 0; i < rounds; ++i) scatter(cluster);
  std::set<std::uint64_t> counts;  // One for each batch that has reached the sink.
  for (unsigned i = 0; i < rounds; ++i) {
    scatter(cluster);
    counts.insert(cluster.state<sink>("to0").getCount());
  }
  EXPECT_LT(counts.size(), rounds / 2);
  cluster.node("b").crash();
  cluster.run_liveness_phase();
  for (unsigned i = 0; i < scattering_sources; ++i) {
    const auto received = cluster.state<sink>("to" + std::to_string(i));
    EXPECT_EQ(received.getCount(), 2 * rounds);
    EXPECT_EQ(received.getMisordered(), 0u);
  }
}

TEST(ScatteredMessages, DoNotDelayTheRestOfASlowBatch) {
  constexpr unsigned count = 10;
  compute_for = us::simulate_work;
  courier_cluster cluster{{.nodes = 1, .partitions = 12}};
  for (int i = 0; i < 10; ++i) scatter(cluster);
  const auto fill = [&](auto emit) {
    emit.setTo("slow");
    emit.setAsNote(true);
    emit.setBehavior(Behavior::COMPUTE);
    emit.setCount(count);
  };
  const auto started_at = cluster.now();
  ASSERT_TRUE(cluster.client_at("a").call<Emit>(us::ref<source>{"from"}, fill).wait().done());
  while (cluster.client_at("a").read(us::ref<sink>{"slow"}).wait().reply().getCount() < count) {
    ASSERT_LT(cluster.now() - started_at, count * 90ms);  // A handler takes 40 ms.
    scatter(cluster);
    cluster.advance(5ms);
  }
}

TEST(ScatteredMessages, DoNotDelayAnswers) {
  courier_cluster cluster{{.nodes = 1, .partitions = 12}};
  const auto& owner = *cluster.node("a").context()->entity_host->find_service("courier");
  scatter(cluster);
  EXPECT_EQ(owner.unawaited_sends, scattering_sources);
  cluster.client_at("a")
      .call<Emit>(us::ref<source>{"from"}, [](auto emit) { emit.setTo("to"); })
      .wait();
  cluster.advance(1s);
  EXPECT_EQ(owner.unawaited_sends, 0u);
}

}  // namespace
}  // namespace courier
