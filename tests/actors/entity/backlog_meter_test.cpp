// Tests how an overloaded queue limits new flows.
#include "actors/entity/delivery/backlog_meter.hpp"

#include <gtest/gtest.h>

namespace understudy::entities {
namespace {

using namespace std::chrono_literals;

struct BacklogMeter : testing::Test {
  /// Ends one item every 10 ms for `length`, while `waiting` items wait.
  void serve(duration length, std::uint64_t waiting, const std::string& entity = "order") {
    for (const auto end = now + length; now < end;)
      meter.on_progress("bank", {1, waiting, entity}, now += 10ms, 5s, admission);
  }
  bool admits(std::string_view entity = "order", queue_load load = queue_load::backlogged) {
    return admission.admits(entity, now, [&](auto&) { return load; });
  }

  backlog_meter meter;
  flow_admission admission;
  time_point now{1h};
};

TEST_F(BacklogMeter, AdmitsAFlowForEachFlowThatEnds) {
  serve(1s, 20);
  EXPECT_TRUE(admits());
  serve(1s, 100);
  EXPECT_FALSE(admits());
  serve(1s, 12);  // A wait of 120 ms is the target.
  EXPECT_FALSE(admits());
  admission.count_closed("order");
  EXPECT_TRUE(admits());
  admission.count_opened("order");
  EXPECT_FALSE(admits());
  serve(500ms, 0);
  EXPECT_TRUE(admits());
}

TEST_F(BacklogMeter, LimitsEveryTypeThatAwaitsTheQueue) {
  serve(10ms, 100, "order");
  serve(10ms, 100, "return");
  serve(2s, 100, "");
  EXPECT_FALSE(admits("order"));
  EXPECT_FALSE(admits("return"));
  EXPECT_TRUE(admits("cart"));
}

// Sixteen attempts of 4 s start within 800 ms, and so nothing ends during the next 3.2 s.
TEST_F(BacklogMeter, KeepsTheLimitBetweenTheBurstsOfSlowAttempts) {
  for (int burst = 0; burst < 10; ++burst) {
    now += 3200ms;
    EXPECT_TRUE(burst < 3 || !admits()) << "before burst " << burst;
    for (int slot = 0; slot < 16; ++slot)
      meter.on_progress("bank", {1, 200, "order", 4s}, now += 50ms, 5s, admission);
  }
}

TEST_F(BacklogMeter, RefusesNothingOnceNothingWaits) {
  for (int item = 0; item < 64; ++item)
    meter.on_progress("bank", {1, 200, "order", 20s}, now += 1250ms, 5s, admission);
  EXPECT_FALSE(admits("order"));
  now += 200ms;
  EXPECT_FALSE(admits("order", queue_load::busy));
  now += 50ms;
  EXPECT_TRUE(admits("order", queue_load::busy));
  admission.count_opened("order");
  EXPECT_FALSE(admits("order")) << "the backlog is back";
  now += 250ms;
  EXPECT_TRUE(admits("order", queue_load::idle));
  admission.count_opened("order");
  EXPECT_TRUE(admits("order")) << "the overload has ended";
}

TEST_F(BacklogMeter, EndsTheOverloadWhenTheProgressStops) {
  serve(1s, 100);
  now += 1s;
  EXPECT_TRUE(admits());
  for (int i = 0; i < 3; ++i) {  // Idle hours must not count as the time of the next item.
    now += 1h;
    serve(10ms, 1);
    serve(10ms, 0);
    EXPECT_TRUE(admits());
  }
}

}  // namespace
}  // namespace understudy::entities
