// understudy::compare::run() with a service of one's own. Each figure is made worse on purpose: by
// a fault, or by clients that do what they should not. What has that defect shows it, and the rest
// does not.
#include <understudy/lab.hpp>

#include "apps/counter/counter_service.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "apps/counter/counter.capnp.h"

namespace understudy::compare {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;

constexpr auto async = "leader-follower async, active-active";
constexpr auto quorum = "leader-follower quorum, active-active";
constexpr auto leaders = "leader-leader, active-active";
constexpr auto owners_async = "leaderless async, active-active";
constexpr auto owners = "leaderless quorum, active-active";

workload load_of_counters(const std::string& named = "counter-") {
  const auto name = [named](auto of, random_source& chance) {
    of.setName(named + std::to_string(chance.between(1, 20)));
  };
  workload load;
  load.writes<counter::Add>([name](counter::Add::Builder add, random_source& chance) {
    name(add, chance);
    add.setAmount(1);
  });
  load.reads<counter::Get>(
      [name](counter::Get::Builder get, random_source& chance) { name(get, chance); });
  return load;
}

/// Clients of counters, and a cluster on which `faults` strike in a run of 4 seconds.
experiment counters(std::vector<fault> faults) {
  return {.service = counter_service,
          .load = load_of_counters(),
          .fault_plans = {{"faults", "", {.faults = std::move(faults), .length = 4s}}},
          .name_filters = {async, quorum}};
}

fault of_leader(fault_kind kind, duration lasts, double amount = 0) {
  return {1s, lasts, kind, {current_leader}, amount};
}

fault slow_disks(duration at, duration lasts) {
  return {at, lasts, fault_kind::slow_disk, {"a", "b", "c"}, 100};
}

TEST(Compare, FindsNothingWrongWithoutFaults) {
  const auto seen = run(counters({}));
  for (const auto& row : seen.rows) {
    EXPECT_GT(row.total.requests, 2000u) << row.name;
    EXPECT_EQ(row.total.answered, row.total.requests) << row.name;
    EXPECT_EQ(row.total.within_target, row.total.requests) << row.name;
    EXPECT_LT(row.total.longest_outage, 50ms) << row.name;
    EXPECT_EQ(row.total.lost + row.total.duplicated + row.total.conflicts, 0u) << row.name;
    EXPECT_GT(row.total.usage.bytes_sent_per_write, 100) << row.name;
    EXPECT_GT(row.total.usage.disk_bytes, 0u) << row.name;
  }
  EXPECT_EQ(seen[quorum].stale_reads, 0u);
  EXPECT_LT(seen[async].percentile(0.5), seen[quorum].percentile(0.5));
}

TEST(Compare, ShowsAnOutageWhileNobodyRuns) {
  const auto seen = run(counters({{1s, 1s, fault_kind::crash, {"a", "b", "c"}}}));
  EXPECT_GT(seen[quorum].longest_outage, 1s);
  EXPECT_LT(seen[quorum].answered, seen[quorum].requests);
  EXPECT_GT(seen[quorum].percentile(0.99, phase::during),
            2 * seen[quorum].percentile(0.99, phase::before));
}

// A kernel refuses connections to a process that was killed, so its clients go on at once. A
// machine without power says nothing, and they wait until that strikes them.
TEST(Compare, TellsAKilledProcessFromAMachineWithoutPower) {
  auto what = counters({of_leader(fault_kind::kill, 2s)});
  what.name_filters = {leaders};
  EXPECT_LT(run(what)[leaders].longest_outage, 100ms);
  what.fault_plans.front().plan.faults.front().kind = fault_kind::crash;
  const auto seen = run(what)[leaders];
  EXPECT_GE(seen.longest_outage, what.clients.switch_after);
  EXPECT_LT(seen.longest_outage, what.clients.switch_after + 50ms);
  what.clients.switch_after = what.clients.timeout;
  EXPECT_GE(run(what)[leaders].longest_outage, what.clients.timeout);
}

// Its kernel took the requests.
TEST(Compare, ANodeThatHungAnswersWhatWaitedWhenItGoesOn) {
  auto what = counters({of_leader(fault_kind::pause, 500ms)});
  what.name_filters = {leaders};
  const auto seen = run(what)[leaders];
  EXPECT_EQ(seen.answered, seen.requests);
  EXPECT_GT(seen.percentile(1), 400ms);
}

TEST(Compare, ShowsAnswersThatComeTooLate) {
  auto slow = counters({slow_disks(1s, 2s)});
  slow.latency_target = 5ms;
  const auto seen = run(slow);
  EXPECT_EQ(seen[quorum].answered, seen[quorum].requests);
  EXPECT_LT(seen[quorum].within_target, seen[quorum].answered);
}

// The leader is alone with a third of the clients, which it answers until it notices. The others
// elect another leader, which writes the same records.
TEST(Compare, ShowsWhatAsynchronousWritesLose) {
  const auto seen = run(counters({of_leader(fault_kind::partition, 2s)}));
  EXPECT_GT(seen[async].lost, 0u);
  EXPECT_EQ(seen[async].journaled, seen[async].lost);
  EXPECT_GT(seen[async].conflicts, 0u);
  EXPECT_EQ(seen[quorum].lost + seen[quorum].conflicts + seen[quorum].stale_reads, 0u);
}

// Both sides of a cut take writes to the same counters. Additions merge, so none is lost.
TEST(Compare, SeesThatMergedRecordsLoseNothing) {
  auto split = counters({of_leader(fault_kind::partition, 2s)});
  split.name_filters = {leaders};
  const auto seen = run(split);
  EXPECT_EQ(seen[leaders].answered, seen[leaders].requests);
  EXPECT_GT(seen[leaders].conflicts, 0u);
  EXPECT_GT(seen[leaders].stale_reads, 0u);
  EXPECT_GT(seen[leaders].staleness_max, 500ms);
  EXPECT_EQ(seen[leaders].lost + seen[leaders].duplicated, 0u);
}

// The owner that executes for all is alone with a third of the clients. It reaches no majority, so
// it answers nobody there, and nobody reads what is old. The others go on with the next owner.
TEST(Compare, TellsThatLeaderlessNeedsAMajorityAndNobodyElse) {
  auto split = counters({of_leader(fault_kind::partition, 2s)});
  split.name_filters = {"leaderless"};
  const auto seen = run(split);
  for (const auto* way : {owners_async, owners}) {
    EXPECT_GT(seen[way].longest_outage, 1500ms) << way;
    EXPECT_GT(seen[way].answered, seen[way].requests / 2) << way;
    EXPECT_EQ(seen[way].lost + seen[way].stale_reads + seen[way].duplicated, 0u) << way;
  }
  EXPECT_LT(seen[owners_async].percentile(0.5), seen[owners].percentile(0.5));
}

// Every node keeps the name of a counter, and each write sends it to two others.
TEST(Compare, ShowsWhatLongerRecordsCost) {
  constexpr std::size_t more = 1000, records = 20, nodes = 3;
  auto what = counters({});
  const auto small = run(what)[quorum].usage;
  what.load = load_of_counters("counter-" + std::string(more, 'x'));
  const auto large = run(what)[quorum].usage;
  EXPECT_GE(large.bytes_sent_per_write, small.bytes_sent_per_write + 2 * more);
  EXPECT_GE(large.memory_bytes, small.memory_bytes + nodes * records * more);
  EXPECT_LT(large.memory_bytes, small.memory_bytes + 2 * nodes * records * more);
  EXPECT_GE(large.disk_bytes, small.disk_bytes + nodes * records * more);
}

TEST(Compare, ShowsWhatMoreNodesCost) {
  auto what = counters({});
  const auto three = run(what)[quorum].usage;
  what.nodes = 5;
  const auto five = run(what)[quorum].usage;
  EXPECT_EQ(five.nodes, 5u);
  EXPECT_GT(five.bytes_sent_per_write, 1.5 * three.bytes_sent_per_write);
  EXPECT_GT(*five.syncs_per_write, 1.3 * *three.syncs_per_write);
  EXPECT_GT(five.memory_bytes, three.memory_bytes);
}

// Its loss journal goes with the disk, before the others have elected another leader.
TEST(Compare, ShowsLossesThatNobodyTells) {
  const auto seen = run(counters(
      {of_leader(fault_kind::partition, 2s), {1140ms, 1s, fault_kind::replace, {current_leader}}}));
  EXPECT_GT(seen[async].lost, seen[async].journaled);
  EXPECT_EQ(seen[quorum].lost, 0u);
}

// A node dies with many requests under way, and its clients send them again as new ones.
TEST(Compare, ShowsRequestsThatAreExecutedTwice) {
  auto careless = counters({slow_disks(500ms, 3s), of_leader(fault_kind::kill, 500ms)});
  careless.seeds = 4;
  EXPECT_EQ(run(careless)[quorum].duplicated, 0u);
  careless.clients.retry_unknown = true;
  EXPECT_GT(run(careless)[quorum].duplicated, 0u);
}

TEST(Compare, GivesTheSameFiguresForTheSameSeedHoweverManyRunAtOnce) {
  auto what = counters({of_leader(fault_kind::crash, 1s)});
  what.seeds = 2;
  what.jobs = 1;
  const auto one = run(what);
  what.jobs = 3;
  const auto other = run(what);
  for (std::size_t i = 0; i < one.rows.size(); ++i)
    EXPECT_EQ(one.rows[i].total.latencies, other.rows[i].total.latencies);
  what.seed = 7;
  EXPECT_NE(run(what)[async].latencies, one[async].latencies);
}

TEST(Compare, RefusesAnExperimentThatCannotBeMade) {
  auto what = counters({});
  what.name_filters = {"leaderfull"};
  EXPECT_THROW(run(what), std::invalid_argument);
  what = counters({});
  what.load = {};
  EXPECT_THROW(run(what), std::invalid_argument);
  what = counters({});
  what.fault_plans = {};
  EXPECT_THROW(run(what), std::invalid_argument);
  what = counters({});
  what.real_processes = true;
  EXPECT_THROW(run(what), std::invalid_argument)
      << "this program does not begin with run_as_node()";
}

TEST(Compare, SaysWhyAPlanCannotBePlayedAsItIsMeant) {
  const auto why = [](duration at, const std::string& node, duration length, std::size_t nodes) {
    return validate_plan({.faults = {{at, 1s, fault_kind::crash, {node}}}, .length = length},
                         nodes);
  };
  EXPECT_EQ(why(1s, "c", 4s, 3), "");
  EXPECT_EQ(why(1s, current_leader, 4s, 1), "");
  EXPECT_THAT(why(1s, "c", 4s, 2), HasSubstr("there is no node c; choose from a to b, or leader"));
  EXPECT_THAT(why(1s, "cellar", 4s, 3), HasSubstr("there is no node cellar"));
  EXPECT_THAT(why(4s, "a", 4s, 3),
              HasSubstr("over after 4s, before this fault begins: at 4.000 s"));
  EXPECT_THAT(validate_plan({}, 3), HasSubstr("`length`"));
}

TEST(Compare, HasPlansWithAnExplanationEach) {
  ASSERT_GE(named_plans().size(), 9u);
  for (const auto& each : named_plans()) {
    EXPECT_FALSE(each.description.empty()) << each.name;
    EXPECT_EQ(each.plan.length, 10s) << each.name;
    EXPECT_EQ(each.plan.faults.empty(), each.name == "nothing");
  }
}

}  // namespace
}  // namespace understudy::compare
