// When figures of processes and of the simulation count as the same, and what people read if not.
#include "apps/lab/compare/observations.hpp"
#include "apps/lab/compare/report/agreement.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace understudy::compare {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;
using testing::Not;

comparison seen(const std::string& name, duration outage, std::uint64_t lost) {
  comparison all;
  all.fault_plans = {{.name = "split", .description = "", .plan = {}}};
  auto& row = all.rows.emplace_back();
  row.name = name;
  row.by_plan.resize(1);
  row.sample_runs.resize(1);
  row.by_plan[0].longest_outage = outage;
  row.by_plan[0].lost = lost;
  return all;
}

std::string told(duration simulated, duration real, std::uint64_t lost_simulated = 0,
                 std::uint64_t lost_real = 0) {
  return describe_agreement(
      pair_results(seen("quorum", simulated, lost_simulated), seen("quorum", real, lost_real)));
}

TEST(Agreement, IsWithinTheFactorOrTheSlack) {
  EXPECT_THAT(told(1s, 2s), HasSubstr("1 of 1 longest outages agree"));
  EXPECT_THAT(told(2s, 1s), HasSubstr("1 of 1 longest outages agree"));
  EXPECT_THAT(told(10ms, 300ms), HasSubstr("1 of 1 longest outages agree"));
  EXPECT_THAT(told(1s, 2100ms), HasSubstr("split, quorum: 2.10 s, simulated 1.00 s"));
}

// Simulated, a killed process refuses connections at once.
TEST(Agreement, NamesAProcessThatTookLongToEnd) {
  auto real = seen("quorum", 1100ms, 0);
  real.rows.front().sample_runs.front().role_spans = {{0, "leader", 0s, 2s},
                                                      {0, dying_role, 2s, 2900ms}};
  EXPECT_THAT(describe_agreement(pair_results(seen("quorum", 200ms, 0), real)),
              HasSubstr("the kernel took 0.90 s to end the killed process"));
  EXPECT_THAT(told(200ms, 1100ms), Not(HasSubstr("kernel")));
}

TEST(Agreement, OfLossesNeverTakesSomeForNone) {
  EXPECT_THAT(told(1s, 1s, 20, 60), HasSubstr("1 of 1 numbers of lost writes"));
  EXPECT_THAT(told(1s, 1s, 1000, 1900), HasSubstr("1 of 1 numbers of lost writes"));
  EXPECT_THAT(told(1s, 1s, 0, 1), HasSubstr("split, quorum: 1 writes lost, simulated 0"));
  EXPECT_THAT(told(1s, 1s, 1, 0), HasSubstr("split, quorum: 0 writes lost, simulated 1"));
}

TEST(Agreement, IsOnlyOfWhatWasSimulated) {
  EXPECT_TRUE(pair_results(seen("quorum", 1s, 0), seen("etcd", 1s, 0)).empty());
}

}  // namespace
}  // namespace understudy::compare
