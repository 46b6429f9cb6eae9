// Tests the serial numbers: the CAF actor alone, and then as a singleton under faults.
#include <understudy/alone.hpp>
#include <understudy/testing.hpp>

#include "apps/samples/serials/serials.hpp"

#include <set>

namespace serials {
namespace {

using namespace std::chrono_literals;

TEST(Dispenser, ReservesOneBlockForManyNumbers) {
  us::alone<dispenser> it{"a", dispense, us::ref<blocks>{"all"}, us::caf_context{}};
  const auto first = it.call<Next>();
  it.probe(us::ref<blocks>{"all"}).expect<Reserve>().reply([](auto block) { block.setEnd(100); });
  EXPECT_EQ(first.reply().getNumber(), 0u);
  EXPECT_EQ(it.call<Next>().reply().getNumber(), 1u);
}

TEST(Serials, NeverRepeatUnderFaults) {
  std::size_t failovers = 0;
  us::sweep({.nodes = 3}, 10, [&](const us::cluster_options& options) {
    us::simulated_cluster cluster{options, serials_app};
    std::vector<us::call_result<Serial>> all;
    const auto next = [&](const char* node) {
      return all.emplace_back(
          cluster.client_at(node).call<Next>(us::ref<dispenser>{}, {}, {.timeout = 30s}));
    };
    cluster.run_every(50ms, [&] { return next("b"), all.size() < 300; });
    cluster.run_safety_phase();
    cluster.run_liveness_phase();
    cluster.advance(3s);  // The last fault can still cost the singleton its lease.
    const std::string before = next("a").wait().reply().getNode();
    cluster.node(before).crash();
    cluster.advance(3s);
    failovers += next(before == "a" ? "b" : "a").wait().reply().getNode() != before.c_str();
    std::set<std::uint64_t> seen;
    for (const auto& each : all)
      EXPECT_TRUE(!each.done() || seen.insert(each.reply().getNumber()).second);
  });
  EXPECT_GT(failovers, 0u);
}

}  // namespace
}  // namespace serials
