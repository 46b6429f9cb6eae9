// Unit tests of the lab's result metrics. Each test uses a minimal run that affects one metric.
#include "actors/testkit/lab/results.hpp"

#include <gtest/gtest.h>

namespace understudy::compare {
namespace {

using namespace std::chrono_literals;
using kind = request_record::kind;

write_id_set write_ids(const std::vector<std::uint64_t>& all) {
  write_id_set set;
  for (const auto each : all) set.add(each);
  return set;
}

request_record write(std::uint64_t write_id, duration started_at, duration completed_at) {
  return {.operation = kind::write,
          .key = 1,
          .write_id = write_id,
          .started_at = started_at,
          .completed_at = completed_at,
          .outcome = request_outcome::done};
}
request_record read(duration started_at, const std::vector<std::uint64_t>& seen) {
  return {.operation = kind::read,
          .key = 1,
          .started_at = started_at,
          .completed_at = started_at + 1ms,
          .outcome = request_outcome::done,
          .observed_writes = write_ids(seen)};
}
request_record unanswered(duration started_at) {
  return {.started_at = started_at};
}
results count(const run_record& run) {
  return summarize(run, 5ms);
}
run_record run_of(std::vector<request_record> requests, const std::vector<std::uint64_t>& at_end,
                  std::set<write_ref> journaled = {}) {
  run_record run;
  run.requests = std::move(requests);
  run.final_writes[1] = write_ids(at_end);
  run.journaled = std::move(journaled);
  return run;
}

TEST(Results, ShowNoAnomaliesForACorrectRun) {
  auto second = write(2, 5ms, 6ms);
  second.observed_writes = write_ids({1});
  const auto all = count(run_of({write(1, 0ms, 2ms), read(3ms, {1}), second}, {1, 2}));
  EXPECT_EQ(all.requests, 3u);
  EXPECT_EQ(all.answered, 3u);
  EXPECT_EQ(all.within_target, 3u);
  EXPECT_EQ(all.writes, 2u);
  EXPECT_EQ(all.reads, 1u);
  EXPECT_EQ(all.lost + all.journaled + all.duplicated + all.stale_reads + all.conflicts, 0u);
  EXPECT_EQ(all.staleness_max, 0ms);
}

TEST(Results, LostWriteIsAcknowledgedButMissingFromTheFinalState) {
  const auto run =
      run_of({write(1, 0ms, 2ms), write(2, 3ms, 4ms), write(3, 5ms, 6ms), unanswered(7ms)}, {2},
             {{1, 3}, {2, 1}});
  const auto all = count(run);
  EXPECT_EQ(all.lost, 2u);
  EXPECT_EQ(all.journaled, 1u) << "the journaled write id 1 belongs to another record";
  EXPECT_EQ(lost_writes(run), (std::vector<std::size_t>{0, 2}));
}

TEST(Results, UnacknowledgedWriteIsNeverLost) {
  auto given_up = write(1, 0ms, 0ms);
  for (const auto outcome : {request_outcome::unknown, request_outcome::rejected}) {
    given_up.outcome = outcome;
    EXPECT_EQ(count(run_of({given_up}, {1})).lost, 0u);
    EXPECT_EQ(count(run_of({given_up}, {})).lost, 0u);
  }
}

TEST(Results, RepeatedWriteIdCountsAsDuplicate) {
  EXPECT_EQ(count(run_of({write(1, 0ms, 2ms)}, {1, 1})).duplicated, 1u);
  EXPECT_EQ(count(run_of({}, {1, 2, 3, 2, 2, 9})).duplicated, 2u);
}

TEST(Results, WriteConflictsWithALaterWriteThatDidNotObserveIt) {
  auto first = write(1, 0ms, 2ms), second = write(2, 1ms, 3ms), third = write(3, 5ms, 6ms);
  EXPECT_EQ(count(run_of({first, second}, {2})).conflicts, 1u);
  third.observed_writes = write_ids({2});  // The second write overwrote the first.
  EXPECT_EQ(count(run_of({first, second, third}, {2, 3})).conflicts, 1u);
  third.observed_writes = write_ids({1, 2});
  second.observed_writes = write_ids({1});
  EXPECT_EQ(count(run_of({first, second, third}, {1, 2, 3})).conflicts, 0u);
  second.observed_writes = {};
  first.observed_writes =
      write_ids({2});  // Executed after the second write, but acknowledged earlier.
  EXPECT_EQ(count(run_of({first, second}, {1, 2})).conflicts, 0u);
  first.observed_writes = {};
  second.key = 2;
  EXPECT_EQ(count(run_of({first, second}, {1})).conflicts, 0u)
      << "the writes go to different records";
}

TEST(Results, LatencyTargetIsInclusive) {
  const auto all = count(run_of({write(1, 0ms, 5ms), write(2, 0ms, 6ms), unanswered(0ms)}, {1, 2}));
  EXPECT_EQ(all.answered, 2u);
  EXPECT_EQ(all.within_target, 1u);
}

TEST(Results, ReadIsStaleIfItMissesAnAcknowledgedWrite) {
  const auto all = count(run_of(
      {write(1, 0ms, 2ms), write(2, 3ms, 4ms), read(10ms, {2}), read(20ms, {1}), read(1ms, {})},
      {1, 2}));
  EXPECT_EQ(all.stale_reads, 2u);
  EXPECT_EQ(all.staleness_max, 16ms);  // The second read misses the write acknowledged at 4 ms.
}

TEST(Results, ReadThatMissesALostWriteIsNotStale) {
  const auto all = count(run_of({write(1, 0ms, 2ms), read(10ms, {})}, {}));
  EXPECT_EQ(all.lost, 1u);
  EXPECT_EQ(all.stale_reads, 0u);
}

TEST(Results, OutageIsTheLongestGapOfAnyClient) {
  std::vector<request_record> seen;
  for (std::uint32_t client = 0; client < 2; ++client)
    for (int i = 0; i < 10; ++i) {
      auto each = unanswered(i * 10ms);
      each.client = client;
      if (client == 0 || i < 3) {
        each.outcome = request_outcome::done;
        each.completed_at = each.started_at + 1ms;
      }
      seen.push_back(each);
    }
  EXPECT_EQ(count(run_of(seen, {})).longest_outage, 69ms);  // From 21 ms to the last request.
  EXPECT_EQ(count(run_of({unanswered(5ms), unanswered(30ms)}, {})).longest_outage, 25ms)
      << "no request receives a reply";
}

TEST(Results, PercentilesCoverOnlyAnsweredRequests) {
  std::vector<request_record> seen{unanswered(0ms)};
  for (int i = 1; i <= 100; ++i) seen.push_back(write(static_cast<std::uint64_t>(i), 0ms, i * 1ms));
  const auto all = count(run_of(seen, {}));
  EXPECT_EQ(all.percentile(0.5), 50ms);
  EXPECT_EQ(all.percentile(0.99), 99ms);
  EXPECT_EQ(all.percentile(0.999), 100ms);
  EXPECT_EQ(results{}.percentile(0.5), 0ms);
}

// A request that is in flight when a fault starts belongs to the phase during the fault.
TEST(Results, SplitLatenciesIntoBeforeDuringAndAfterFaults) {
  auto run = run_of({write(1, 0ms, 1ms), write(2, 98ms, 101ms), write(3, 150ms, 155ms),
                     write(4, 250ms, 259ms), write(5, 301ms, 303ms)},
                    {1, 2, 3, 4, 5});
  run.faults = {{"crash a", 100ms, 200ms}, {"crash b", 240ms, 300ms}};
  const auto all = count(run);
  EXPECT_EQ(all.latencies[0], (std::vector<duration>{1ms}));
  EXPECT_EQ(all.latencies[1], (std::vector<duration>{3ms, 5ms, 9ms}));
  EXPECT_EQ(all.latencies[2], (std::vector<duration>{2ms}));
  EXPECT_EQ(all.percentile(0.99, phase::during), 9ms);
  EXPECT_EQ(all.percentile(0.5), 3ms);
}

TEST(Results, MergeAcrossRuns) {
  auto sum = count(run_of({write(1, 0ms, 5ms)}, {1}));
  auto other = count(run_of({write(1, 0ms, 2ms), write(2, 0ms, 9ms)}, {1}));
  other.usage = {.nodes = 3, .disk_bytes = 7};
  sum += other;
  EXPECT_EQ(sum.requests, 3u);
  EXPECT_EQ(sum.writes, 3u);
  EXPECT_EQ(sum.lost, 1u);
  EXPECT_EQ(sum.percentile(0.5), 5ms);
  EXPECT_EQ(sum.usage.disk_bytes, 7u);
}

}  // namespace
}  // namespace understudy::compare
