// Unit tests of the lab's agreement report: when results from real processes and from the
// simulation count as equal, and how the report describes a difference.
#include "apps/lab/compare/observations.hpp"
#include "apps/lab/compare/report/agreement.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace understudy::compare {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;
using testing::Not;

comparison comparison_with(const std::string& name, duration outage, std::uint64_t lost) {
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

std::string agreement_text(duration simulated, duration real, std::uint64_t lost_simulated = 0,
                           std::uint64_t lost_real = 0) {
  return describe_agreement(pair_results(comparison_with("quorum", simulated, lost_simulated),
                                         comparison_with("quorum", real, lost_real)));
}

TEST(Agreement, OutagesAgreeWithinAFactorOrAnAbsoluteTolerance) {
  EXPECT_THAT(agreement_text(1s, 2s), HasSubstr("1 of 1 longest outages agree"));
  EXPECT_THAT(agreement_text(2s, 1s), HasSubstr("1 of 1 longest outages agree"));
  EXPECT_THAT(agreement_text(10ms, 300ms), HasSubstr("1 of 1 longest outages agree"));
  EXPECT_THAT(agreement_text(1s, 2100ms), HasSubstr("split, quorum: 2.10 s, simulated 1.00 s"));
}

// In the simulation, a killed process refuses connections immediately. A real process can be slow
// to exit.
TEST(Agreement, ReportsAKilledProcessThatWasSlowToExit) {
  auto real = comparison_with("quorum", 1100ms, 0);
  real.rows.front().sample_runs.front().role_spans = {{0, "leader", 0s, 2s},
                                                      {0, dying_role, 2s, 2900ms}};
  EXPECT_THAT(describe_agreement(pair_results(comparison_with("quorum", 200ms, 0), real)),
              HasSubstr("the kernel took 0.90 s to end the killed process"));
  EXPECT_THAT(agreement_text(200ms, 1100ms), Not(HasSubstr("kernel")));
}

TEST(Agreement, ZeroLostWritesNeverAgreesWithNonzero) {
  EXPECT_THAT(agreement_text(1s, 1s, 20, 60), HasSubstr("1 of 1 numbers of lost writes"));
  EXPECT_THAT(agreement_text(1s, 1s, 1000, 1900), HasSubstr("1 of 1 numbers of lost writes"));
  EXPECT_THAT(agreement_text(1s, 1s, 0, 1), HasSubstr("split, quorum: 1 writes lost, simulated 0"));
  EXPECT_THAT(agreement_text(1s, 1s, 1, 0), HasSubstr("split, quorum: 0 writes lost, simulated 1"));
}

TEST(Agreement, SkipsRowsThatWereNotSimulated) {
  EXPECT_TRUE(
      pair_results(comparison_with("quorum", 1s, 0), comparison_with("async", 1s, 0)).empty());
}

}  // namespace
}  // namespace understudy::compare
