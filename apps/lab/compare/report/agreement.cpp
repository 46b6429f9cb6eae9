#include "apps/lab/compare/report/agreement.hpp"

#include "apps/lab/compare/observations.hpp"
#include "apps/lab/compare/report/units.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace understudy::compare {

namespace {

bool is_close(double a, double b, double slack) {
  const auto [less, more] = std::minmax(a, b);
  return more - less <= slack || more <= agreement_factor * less;
}

duration longest_kill_delay(const run_record& run) {
  duration longest{0};
  for (const auto& each : run.role_spans)
    if (each.role == dying_role) longest = std::max(longest, each.to - each.from);
  return longest;
}

}  // namespace

bool result_pair::outages_agree() const {
  return is_close(to_seconds(simulated.outage), to_seconds(real.outage), to_seconds(outage_slack));
}

bool result_pair::losses_agree() const {
  return (simulated.lost == 0) == (real.lost == 0) &&
         is_close(static_cast<double>(simulated.lost), static_cast<double>(real.lost),
                  static_cast<double>(lost_slack));
}

std::vector<result_pair> pair_results(const comparison& simulated, const comparison& real) {
  std::vector<result_pair> pairs;
  for (const auto& each : real.rows) {
    const auto row = std::ranges::find(simulated.rows, each.name, &comparison_row::name);
    if (row == simulated.rows.end()) continue;
    for (std::size_t i = 0; i < real.fault_plans.size(); ++i) {
      const auto plan =
          std::ranges::find(simulated.fault_plans, real.fault_plans[i].name, &named_plan::name);
      if (plan == simulated.fault_plans.end()) continue;
      const auto& expected =
          row->by_plan[static_cast<std::size_t>(plan - simulated.fault_plans.begin())];
      const auto& actual = each.by_plan[i];
      pairs.push_back({each.name,
                       plan->name,
                       {expected.longest_outage, expected.lost},
                       {actual.longest_outage, actual.lost},
                       longest_kill_delay(each.sample_runs[i])});
    }
  }
  return pairs;
}

std::string describe_agreement(const std::vector<result_pair>& pairs) {
  auto text = fmt::format(
      "{} of {} longest outages agree with the simulated ones within a factor of {:.0f}, or {:.1f} "
      "s; {} of {} numbers of lost writes within that factor, or {} writes.",
      std::ranges::count_if(pairs, &result_pair::outages_agree), pairs.size(), agreement_factor,
      to_seconds(outage_slack), std::ranges::count_if(pairs, &result_pair::losses_agree),
      pairs.size(), lost_slack);
  for (const auto& each : pairs) {
    if (!each.outages_agree())
      text += fmt::format("\n{}, {}: {:.2f} s, simulated {:.2f} s", each.plan, each.combination,
                          to_seconds(each.real.outage), to_seconds(each.simulated.outage));
    if (!each.outages_agree() && each.kill_delay > duration{0})
      text += fmt::format(
          "; the kernel took {:.2f} s to end the killed process, and kept its port "
          "open until then",
          to_seconds(each.kill_delay));
    if (!each.losses_agree())
      text += fmt::format("\n{}, {}: {} writes lost, simulated {}", each.plan, each.combination,
                          each.real.lost, each.simulated.lost);
  }
  return text + "\n";
}

}  // namespace understudy::compare
