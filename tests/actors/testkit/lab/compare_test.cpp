// Tests understudy::compare::run() with the counter service in simulation. Each test degrades one
// metric on purpose, by a fault or by misbehaving clients, and checks that only the affected
// strategies show the degradation.
#include <understudy/entity.hpp>
#include <understudy/lab.hpp>

#include "tests/support/record_counter.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdio>
#include <fstream>
#include <unistd.h>

#include "tests/support/record_counter.capnp.h"

namespace understudy::compare {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;

constexpr auto async = "leader-follower async, active-active";
constexpr auto quorum = "leader-follower quorum, active-active";
constexpr auto leader_leader = "leader-leader, active-active";
constexpr auto leaderless_local = "leaderless R=W=1, active-active";
constexpr auto leaderless_clients = "leaderless by clients, active-active";
constexpr auto leaderless_quorum = "leaderless quorum, active-active";

workload load_of_counters(const std::string& named = "counter-") {
  const auto name = [named](auto request, random_source& random) {
    request.setName(named + std::to_string(random.between(1, 20)));
  };
  workload load;
  load.writes<counter::Add>([name](counter::Add::Builder add, random_source& random) {
    name(add, random);
    add.setAmount(1);
  });
  load.reads<counter::Get>(
      [name](counter::Get::Builder get, random_source& random) { name(get, random); });
  return load;
}

/// Returns a 4-second experiment with the counter workload and the given faults.
experiment counters(std::vector<fault> faults) {
  return {.service = record_counter_service,
          .load = load_of_counters(),
          .fault_plans = {{"faults", "", {.faults = std::move(faults), .length = 4s}}},
          .name_filters = {async, quorum}};
}

fault leader_fault(fault_kind kind, duration lasts, double amount = 0) {
  return {1s, lasts, kind, {current_leader}, amount};
}

fault slow_disks(duration at, duration lasts) {
  return {at, lasts, fault_kind::slow_disk, {"a", "b", "c"}, 100};
}

TEST(Compare, ReportsNoAnomaliesWithoutFaults) {
  const auto table = run(counters({}));
  for (const auto& row : table.rows) {
    EXPECT_GT(row.total.requests, 2000u) << row.name;
    EXPECT_EQ(row.total.answered, row.total.requests) << row.name;
    EXPECT_EQ(row.total.within_target, row.total.requests) << row.name;
    EXPECT_LT(row.total.longest_outage, 50ms) << row.name;
    EXPECT_EQ(row.total.lost + row.total.duplicated + row.total.conflicts, 0u) << row.name;
    EXPECT_GT(row.total.usage.bytes_sent_per_write, 100) << row.name;
    EXPECT_GT(row.total.usage.disk_bytes, 0u) << row.name;
  }
  EXPECT_EQ(table[quorum].stale_reads, 0u);
  EXPECT_LT(table[async].percentile(0.5), table[quorum].percentile(0.5));
}

TEST(Compare, ReportsAnOutageWhileAllNodesAreDown) {
  const auto table = run(counters({{1s, 1s, fault_kind::crash, {"a", "b", "c"}}}));
  EXPECT_GT(table[quorum].longest_outage, 1s);
  EXPECT_LT(table[quorum].answered, table[quorum].requests);
  EXPECT_GT(table[quorum].percentile(0.99, phase::during),
            2 * table[quorum].percentile(0.99, phase::before));
}

// The kernel refuses connections to a killed process, so clients switch nodes immediately. A
// machine without power sends nothing, so clients wait for `switch_after`.
TEST(Compare, DistinguishesAKilledProcessFromAPowerLoss) {
  auto spec = counters({leader_fault(fault_kind::kill, 2s)});
  spec.name_filters = {leader_leader};
  EXPECT_LT(run(spec)[leader_leader].longest_outage, 100ms);
  spec.fault_plans.front().plan.faults.front().kind = fault_kind::crash;
  const auto table = run(spec)[leader_leader];
  EXPECT_GE(table.longest_outage, spec.clients.switch_after);
  EXPECT_LT(table.longest_outage, spec.clients.switch_after + 50ms);
  spec.clients.switch_after = spec.clients.timeout;
  EXPECT_GE(run(spec)[leader_leader].longest_outage, spec.clients.timeout);
}

// The kernel of the paused node queues the requests.
TEST(Compare, PausedNodeRepliesToQueuedRequestsAfterResuming) {
  auto spec = counters({leader_fault(fault_kind::pause, 500ms)});
  spec.name_filters = {leader_leader};
  const auto table = run(spec)[leader_leader];
  EXPECT_EQ(table.answered, table.requests);
  EXPECT_GT(table.percentile(1), 400ms);
}

TEST(Compare, ReportsRepliesThatMissTheLatencyTarget) {
  auto slow = counters({slow_disks(1s, 2s)});
  slow.latency_target = 5ms;
  const auto table = run(slow);
  EXPECT_EQ(table[quorum].answered, table[quorum].requests);
  EXPECT_LT(table[quorum].within_target, table[quorum].answered);
}

// The leader is partitioned with a third of the clients and acknowledges writes until the leader
// detects the partition. The majority elects a new leader, which writes the same records.
TEST(Compare, ReportsWritesLostByAsynchronousReplication) {
  const auto table = run(counters({leader_fault(fault_kind::partition, 2s)}));
  EXPECT_GT(table[async].lost, 0u);
  EXPECT_EQ(table[async].journaled, table[async].lost);
  EXPECT_GT(table[async].conflicts, 0u);
  EXPECT_EQ(table[quorum].lost + table[quorum].conflicts + table[quorum].stale_reads, 0u);
}

// Both sides of the partition accept writes to the same counters. Additions merge, so no write is
// lost.
TEST(Compare, ReportsNoLostWritesForMergedRecords) {
  auto split = counters({leader_fault(fault_kind::partition, 2s)});
  split.name_filters = {leader_leader};
  const auto table = run(split);
  EXPECT_EQ(table[leader_leader].answered, table[leader_leader].requests);
  EXPECT_GT(table[leader_leader].conflicts, 0u);
  EXPECT_GT(table[leader_leader].stale_reads, 0u);
  EXPECT_GT(table[leader_leader].staleness_max, 500ms);
  EXPECT_EQ(table[leader_leader].lost + table[leader_leader].duplicated, 0u);
}

// One replica is partitioned with a third of the clients. That replica has no quorum, so it serves
// no stale reads. The clients of the other two replicas continue.
TEST(Compare, LeaderlessQuorumsAreAvailableOnlyOnTheMajoritySide) {
  auto split = counters({leader_fault(fault_kind::partition, 2s)});
  split.name_filters = {leaderless_quorum, leaderless_clients};
  const auto table = run(split);
  for (const auto* strategy : {leaderless_quorum, leaderless_clients}) {
    EXPECT_GT(table[strategy].longest_outage, 1500ms) << strategy;
    EXPECT_GT(table[strategy].answered, table[strategy].requests / 2) << strategy;
    EXPECT_EQ(table[strategy].lost, 0u) << strategy;
    EXPECT_EQ(table[strategy].stale_reads, 0u) << strategy;
    EXPECT_EQ(table[strategy].duplicated, 0u) << strategy;
  }
}

// With R = W = 1, both sides of the partition answer all requests. The price is stale reads and
// conflicts. Additions merge, so no write is lost.
TEST(Compare, LeaderlessWithoutQuorumsIsAvailableOnBothSides) {
  auto split = counters({leader_fault(fault_kind::partition, 2s)});
  split.name_filters = {leaderless_local, leaderless_quorum};
  const auto table = run(split);
  const auto& local = table[leaderless_local];
  EXPECT_EQ(local.answered, local.requests);
  EXPECT_GT(local.conflicts, 0u);
  EXPECT_GT(local.stale_reads, 0u);
  EXPECT_EQ(local.lost + local.duplicated, 0u);
  EXPECT_LT(local.percentile(0.5), table[leaderless_quorum].percentile(0.5));
}

// Every node stores the name of a counter, and each write sends the name to two other nodes.
TEST(Compare, ReportsTheCostOfLongerRecords) {
  constexpr std::size_t more = 1000, records = 20, nodes = 3;
  auto spec = counters({});
  const auto small = run(spec)[quorum].usage;
  spec.load = load_of_counters("counter-" + std::string(more, 'x'));
  const auto large = run(spec)[quorum].usage;
  EXPECT_GE(large.bytes_sent_per_write, small.bytes_sent_per_write + 2 * more);
  EXPECT_GE(large.memory_bytes, small.memory_bytes + nodes * records * more);
  EXPECT_LT(large.memory_bytes, small.memory_bytes + 2 * nodes * records * more);
  EXPECT_GE(large.disk_bytes, small.disk_bytes + nodes * records * more);
}

TEST(Compare, ReportsTheCostOfMoreNodes) {
  auto spec = counters({});
  const auto three = run(spec)[quorum].usage;
  spec.nodes = 5;
  const auto five = run(spec)[quorum].usage;
  EXPECT_EQ(five.nodes, 5u);
  EXPECT_GT(five.bytes_sent_per_write, 1.5 * three.bytes_sent_per_write);
  EXPECT_GT(five.syncs_per_write, 1.3 * three.syncs_per_write);
  EXPECT_GT(five.memory_bytes, three.memory_bytes);
}

// The old leader's disk is replaced, so the loss journal cannot report the lost writes.
TEST(Compare, ReportsLostWritesThatAreNotJournaled) {
  const auto table = run(counters({leader_fault(fault_kind::partition, 2s),
                                   {1140ms, 1s, fault_kind::replace, {current_leader}}}));
  EXPECT_GT(table[async].lost, table[async].journaled);
  EXPECT_EQ(table[quorum].lost, 0u);
}

// A node dies with many requests in flight, and the clients retry the requests as new requests.
TEST(Compare, ReportsDuplicateExecutions) {
  auto careless = counters({slow_disks(500ms, 3s), leader_fault(fault_kind::kill, 500ms)});
  careless.seeds = 4;
  EXPECT_EQ(run(careless)[quorum].duplicated, 0u);
  careless.clients.retry_unknown = true;
  EXPECT_GT(run(careless)[quorum].duplicated, 0u);
}

TEST(Compare, ResultsDependOnTheSeedButNotOnTheJobCount) {
  auto spec = counters({leader_fault(fault_kind::crash, 1s)});
  spec.seeds = 2;
  spec.jobs = 1;
  const auto one = run(spec);
  spec.jobs = 3;
  const auto other = run(spec);
  for (std::size_t i = 0; i < one.rows.size(); ++i)
    EXPECT_EQ(one.rows[i].total.latencies, other.rows[i].total.latencies);
  spec.seed = 7;
  EXPECT_NE(run(spec)[async].latencies, one[async].latencies);
}

TEST(Compare, RejectsAnInvalidExperiment) {
  auto spec = counters({});
  spec.name_filters = {"leaderfull"};
  EXPECT_THROW(run(spec), std::invalid_argument);
  spec = counters({});
  spec.load = {};
  EXPECT_THROW(run(spec), std::invalid_argument);
  spec = counters({});
  spec.fault_plans = {};
  EXPECT_THROW(run(spec), std::invalid_argument);
}

TEST(Compare, ExplainsWhyAFaultPlanIsInvalid) {
  const auto plan_error = [](duration at, const std::string& node, duration length,
                             std::size_t nodes) {
    const auto valid =
        validate_plan({.faults = {{at, 1s, fault_kind::crash, {node}}}, .length = length}, nodes);
    return valid ? "" : valid.error().text;
  };
  EXPECT_EQ(plan_error(1s, "c", 4s, 3), "");
  EXPECT_EQ(plan_error(1s, current_leader, 4s, 1), "");
  EXPECT_THAT(plan_error(1s, "c", 4s, 2),
              HasSubstr("there is no node c; choose from a to b, or leader"));
  EXPECT_THAT(plan_error(1s, "cellar", 4s, 3), HasSubstr("there is no node cellar"));
  EXPECT_THAT(plan_error(4s, "a", 4s, 3),
              HasSubstr("ends after 4s, before this fault begins: at 4.000 s"));
  EXPECT_THAT(validate_plan({}, 3).error().text, HasSubstr("`length`"));
}

TEST(Compare, EveryNamedPlanHasADescription) {
  ASSERT_GE(named_plans().size(), 9u);
  for (const auto& each : all_named_plans()) {
    EXPECT_FALSE(each.description.empty()) << each.name;
    EXPECT_EQ(each.plan.length, 10s) << each.name;
    EXPECT_EQ(each.plan.faults.empty(), each.name == "nothing");
  }
}

struct timed_counter : entity<counter::Total> {
  using requests = list<counter::Add>;
  using messages = list<counter::Get>;
  void on(counter::Add::Reader add) {
    edit().setValue(read().getValue() + add.getAmount());
    timer<counter::Get>(1s);
  }
  void on(counter::Get::Reader) { erase(); }
};

TEST(Compare, TracksTheCallsOfEntities) {
  const auto file = testing::TempDir() + "entities-" + std::to_string(::getpid()) + ".toml";
  std::ofstream{file} << "[[ask]]\nentity = 'timed'\nkey = 'k{1..20}'\nrequest = 'Add'\n"
                         "body = '{\"amount\":1}'\n";
  auto base = counters({leader_fault(fault_kind::partition, 2s)});
  base.service = [] { return service{"counter"}.add<timed_counter>("timed"); };
  base.name_filters.emplace_back(leader_leader);
  const auto spec = load_experiment(file, base);
  std::remove(file.c_str());
  ASSERT_TRUE(spec) << spec.error().text;
  const auto table = run(*spec);
  EXPECT_GT(table[async].lost, 0u);
  EXPECT_EQ(table[quorum].lost, 0u);
  EXPECT_EQ(table.rows.size(), 2u) << "leader-leader replication can repeat the timer";
}

/// Has another state struct than timed_counter, so that it does not count as setting a timer.
struct late_counter : entity<counter::Get> {
  using requests = list<counter::Add>;
  void on(counter::Add::Reader, responder<counter::Total>) {}
};

TEST(Compare, SkipsThePatternsUnderWhichANodeRefusesTheEntities) {
  auto spec = counters({});
  spec.service = [] { return service{"counter"}.add<late_counter>("late"); };
  spec.name_filters = {leader_leader, leaderless_quorum};
  EXPECT_THAT([&] { run(spec); },
              testing::ThrowsMessage<std::invalid_argument>(
                  HasSubstr("nothing to compare: service counter has several writers, but")));
}

}  // namespace
}  // namespace understudy::compare
