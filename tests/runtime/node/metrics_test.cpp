// Unit tests for the metrics registry, the Prometheus text format and a node's telemetry.
#include "runtime/node/telemetry/handler_timer.hpp"
#include "runtime/node/telemetry/metrics.hpp"
#include "runtime/node/telemetry/telemetry.hpp"
#include "tests/support/fake_clock.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <thread>

namespace understudy {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;

TEST(Metrics, WithSameNameAndLabelsShareOneValue) {
  metrics all;
  all.make_counter("c_total", "help", {{"k", "v"}}).add(2);
  auto again = all.make_counter("c_total", "help", {{"k", "v"}});
  again.add();
  EXPECT_EQ(again.value(), 3);
  EXPECT_EQ(all.make_counter("c_total", "help", {{"k", "w"}}).value(), 0);
}

TEST(Metrics, AreExposedAsText) {
  metrics all;
  all.make_counter("c_total", "counts things", {{"k", "v"}}).add(2);
  all.make_gauge("g", "a level").set(1.5);
  const auto text = all.text();
  EXPECT_THAT(text, HasSubstr("# HELP c_total counts things\n# TYPE c_total counter\n"));
  EXPECT_THAT(text, HasSubstr("c_total{k=\"v\"} 2\n"));
  EXPECT_THAT(text, HasSubstr("g 1.5\n"));
}

TEST(Metrics, EscapeLabelValues) {
  metrics all;
  all.make_counter("c_total", "", {{"k", "a\"b\\c\nd"}}).add();
  EXPECT_THAT(all.text(), HasSubstr(R"(c_total{k="a\"b\\c\nd"} 1)"));
}

TEST(Metrics, IgnoreUpdatesWhenDefaultConstructed) {
  metrics::counter counter;
  counter.add();
  EXPECT_EQ(counter.value(), 0);
  metrics::gauge gauge;
  gauge.set(3);
}

TEST(Metrics, CountCorrectlyFromManyThreads) {
  metrics all;
  std::vector<std::thread> threads;
  for (int i = 0; i < 4; ++i)
    threads.emplace_back([&all] {
      for (int n = 0; n < 1000; ++n) all.make_counter("c_total", "").add();
    });
  for (int n = 0; n < 10; ++n) (void)all.text();
  for (auto& each : threads) each.join();
  EXPECT_EQ(all.make_counter("c_total", "").value(), 4000);
}

TEST(Metrics, HistogramsHaveCumulativeInclusiveBucketsInSeconds) {
  metrics all;
  auto histogram = all.make_histogram("h_seconds", "takes time", {{"k", "v"}});
  histogram.observe(250ms, 3);
  all.make_histogram("h_seconds", "takes time", {{"k", "v"}}).observe(60s);
  metrics::histogram{}.observe(1s);
  const auto text = all.text();
  EXPECT_THAT(text, HasSubstr("# TYPE h_seconds histogram\n"));
  EXPECT_THAT(text, HasSubstr("h_seconds_bucket{k=\"v\",le=\"0.1\"} 0\n"));
  EXPECT_THAT(text, HasSubstr("h_seconds_bucket{k=\"v\",le=\"0.25\"} 3\n"));
  EXPECT_THAT(text, HasSubstr("h_seconds_bucket{k=\"v\",le=\"10\"} 3\n"));
  EXPECT_THAT(text, HasSubstr("h_seconds_bucket{k=\"v\",le=\"+Inf\"} 4\n"));
  EXPECT_THAT(text, HasSubstr("h_seconds_count{k=\"v\"} 4\n"));
  EXPECT_THAT(text, HasSubstr("h_seconds_sum{k=\"v\"} 60.75\n"));
}

TEST(LatencyHistogram, InterpolatesQuantilesLikePrometheus) {
  latency_histogram merged;
  EXPECT_EQ(merged.quantile(0.5), std::nullopt);
  latency_histogram slow;
  slow.add(1h, 2);
  merged.add(700us, 8);
  merged += slow;
  EXPECT_EQ(merged.quantile(0), 500us);
  EXPECT_EQ(merged.quantile(0.4), 750us);
  EXPECT_EQ(merged.quantile(0.99), 10s);
}

class Telemetry : public testing::Test {
 protected:
  void record(request_result result, std::uint64_t count = 1) {
    const request_sample sample{recorder->series("kv", "get"), result, 3ms, count};
    recorder->record({&sample, 1});
  }
  std::int64_t second() const { return time->wall_ms() / 1000; }

  const request_label get{"kv", "get"};
  std::shared_ptr<test::fake_clock> time = std::make_shared<test::fake_clock>();
  std::shared_ptr<metrics> registry = std::make_shared<metrics>();
  std::shared_ptr<telemetry> recorder = std::make_shared<telemetry>(time, registry);
};

TEST_F(Telemetry, CountsRequestsBySecondAndTimesOnlyAnsweredRequests) {
  record(request_result::done, 5);
  record(request_result::rejected);
  time->uptime += 1s;
  record(request_result::unavailable, 2);
  record(request_result::unknown);
  recorder->record(std::vector<request_sample>{{request_series{}}});

  const auto total = recorder->totals().at(get);
  EXPECT_EQ(total.total(), 9u);
  EXPECT_EQ(total.answered(), 6u);
  EXPECT_EQ(total.latency.count(), 6u);
  EXPECT_EQ(recorder->history().at(second() - 1).at(get).total(), 6u);
  EXPECT_EQ(recorder->history().at(second()).at(get).count(request_result::unavailable), 2u);
  EXPECT_EQ(recorder->history(second()).size(), 1u);
  EXPECT_THAT(registry->text(),
              HasSubstr(R"(understudy_requests_total{outcome="done",service="kv",type="get"} 5)"));
}

TEST_F(Telemetry, ForgetsOldSecondsButKeepsTheTotals) {
  for (int i = 0; i < 700; ++i) {
    time->uptime += 1s;
    record(request_result::done);
  }
  EXPECT_EQ(recorder->history().size(), 600u);
  time->uptime += 600s;
  EXPECT_TRUE(recorder->history().empty());
  EXPECT_EQ(recorder->totals().at(get).total(), 700u);
}

TEST_F(Telemetry, MergesASecondThatTheWallClockRepeats) {
  for (const auto offset_ms : {0, 3'600'000, 0}) {
    time->offset_ms = offset_ms;
    record(request_result::done);
  }
  ASSERT_EQ(recorder->history().size(), 1u);
  EXPECT_EQ(recorder->history().at(second()).at(get).total(), 2u);
}

TEST_F(Telemetry, BoundsTheNumberOfSeries) {
  recorder->name_type("kv", 7, "Command");
  EXPECT_EQ(recorder->series_of_type("kv", 7), recorder->series("kv", "Command"));
  EXPECT_EQ(recorder->series_of_type("kv", 8), recorder->series("kv"));
  EXPECT_TRUE(recorder->series_of_type("no such service", 7).is_none());
  for (int i = 0; i < 1000; ++i)
    recorder->record(std::vector<request_sample>{{recorder->series("kv", std::to_string(i))}});
  EXPECT_LE(recorder->totals().size(), telemetry::series_max);
  EXPECT_EQ(recorder->totals().at({"kv", "other"}).total(), 1000 - (telemetry::series_max - 2));
}

TEST_F(Telemetry, TakesEventsFromTheLogAndBoundsEachKind) {
  struct counting_sink final : log_sink {
    void write(severity, std::string_view, std::initializer_list<log_field>) override { ++count; }
    int count = 0;
  };
  const auto next = std::make_shared<counting_sink>();
  const auto sink = make_recording_sink(next, recorder);
  std::string long_text(511, 'x');
  long_text += "\xc3\xa9";
  sink->write(severity::event, long_text);
  sink->write(severity::info, "link_up");
  sink->write(severity::warning, "child_restarts", {{"child", "admin"}, {"reason", "crashed"}});
  for (int i = 0; i < 1000; ++i) sink->write(severity::info, "a is leader", {{"event", "leader"}});

  EXPECT_EQ(next->count, 1003);
  const auto events = recorder->events();
  ASSERT_EQ(events.size(), 2 + telemetry::events_per_kind_max);
  EXPECT_EQ(events[0].text, std::string(511, 'x'));
  EXPECT_EQ(events[0].wall_ms, time->wall_ms());
  EXPECT_EQ(events[1].text, "admin restarts: crashed");
  EXPECT_EQ(events.back().kind, "leader");
  EXPECT_EQ(recorder->events(events.back().number - 1).size(), 1u);
}

TEST_F(Telemetry, SamplesFastHandlersAndTimesEverySlowHandler) {
  node_context node;
  node.ports.clock = time;
  node.metrics = registry;
  handler_timer timer{node, "kv"};
  const auto run = [&](int count, duration each) {
    for (int i = 0; i < count; ++i) (void)timer.run([&] { return time->uptime += each; });
    return registry->text();
  };
  const std::string count = "understudy_handler_duration_seconds_count{service=\"kv\"} ";
  EXPECT_THAT(run(3, 1ms), HasSubstr(count + "3\n"));
  EXPECT_THAT(run(61, 1us), HasSubstr(count + "4\n"));
  EXPECT_THAT(run(1, 1us), HasSubstr(count + "65\n"));
}

}  // namespace
}  // namespace understudy
