// Checks the rule for slow nodes against a random model of links, disks and load.
#include "actors/heartbeat/speed_rules.hpp"

#include <gtest/gtest.h>

#include <random>
#include <set>

namespace understudy {
namespace {

using namespace std::chrono_literals;

struct modeled_fault {
  bool hits_all = false;  ///< Otherwise the fault hits node 1.
  unsigned loss_percent = 0;
  duration distance{};
  duration sync{};
  bool is_overloaded = false;
};

/// Runs three or five nodes with random usual times. Returns each flag that was ever set.
std::set<std::string> flags_under(const modeled_fault& fault, std::uint64_t seed) {
  std::mt19937_64 random{seed};
  const auto up_to = [&](duration most) { return most * static_cast<int>(random() % 1000) / 1000; };
  const std::uint64_t count = 3 + 2 * (seed % 2);
  const auto usual = 200us + up_to(20ms);
  std::map<std::pair<std::uint64_t, std::uint64_t>, link_meter> links;
  std::map<std::uint64_t, std::pair<disk_activity, sync_meter>> disks;
  speed_judge judge{7s};
  std::set<std::string> flags;
  for (int second = 1; second < 80; ++second) {
    const time_point now{second * 1s};
    const auto fault_at = [&](std::uint64_t node) {
      return second > 12 && (fault.hits_all || node == 1) ? fault : modeled_fault{};
    };
    std::map<node_id, node_times> nodes;
    for (std::uint64_t node = 1; node <= count; ++node) {
      std::vector<node_times> own;
      for (std::uint64_t other = 1; other <= count; ++other) {
        if (other == node) continue;
        const auto active = fault_at(std::min(node, other));
        const duration load = active.is_overloaded ? 1s : 0s;
        auto& link = links[{node, other}];
        for (int i = 0; i < 10; ++i) {
          std::uint64_t lost = 0;
          while (random() % 100 < active.loss_percent) ++lost;
          link.add(usual + active.distance + up_to(usual / 2 + load), load, lost);
        }
        own.push_back(link.times());
      }
      auto& [total, meter] = disks[node];
      const auto active = fault_at(node);
      ++total.syncs;
      total.sync_time += up_to(active.is_overloaded ? 1s : usual) + active.sync;
      total.written_bytes += active.is_overloaded ? 50'000'000u : 1000u;
      meter.add(total, now);
      nodes[{node}] = times_achieved_by(count / 2, own);
      nodes[{node}].sync = meter.time();
    }
    for (const auto& [node, speed] : judge.judge(nodes, {1}, now)) {
      if (speed.is_impaired) flags.insert(std::to_string(node.value) + " impaired");
      if (speed.is_distant) flags.insert(std::to_string(node.value) + " distant");
    }
  }
  return flags;
}

void expect_flags(const modeled_fault& fault, const std::set<std::string>& expected) {
  for (std::uint64_t seed = 1; seed <= 40; ++seed)
    ASSERT_EQ(flags_under(fault, seed), expected) << "seed " << seed;
}

TEST(SpeedRules, FindOnlyTheSlowNode) {
  expect_flags({.sync = 500ms}, {"1 impaired"});
  expect_flags({.loss_percent = 20}, {"1 impaired"});
  expect_flags({.distance = 300ms}, {"1 distant"});
}

TEST(SpeedRules, IgnoreOverload) {
  expect_flags({.is_overloaded = true}, {});
}

TEST(SpeedRules, IgnoreNodesThatAreEquallySlow) {
  expect_flags({}, {});
  expect_flags({.hits_all = true, .distance = 300ms, .sync = 500ms}, {});
  for (const auto percent : {1u, 20u})
    expect_flags({.hits_all = true, .loss_percent = percent}, {});
}

TEST(SpeedRules, DoubleTheHoldDownTimeWithEachRelapse) {
  const node_times fast{.sync = {1ms, 1ms}}, slow{.sync = {1s, 1s}};
  speed_judge judge{10s};
  time_point now;
  const auto is_held = [&](const node_times& first) {
    return judge.judge({{{1}, first}, {{2}, fast}, {{3}, fast}}, {2}, now).at({1}).is_impaired;
  };
  const auto relapse = [&] {
    const auto start = now;
    EXPECT_TRUE(is_held(slow));
    while (is_held(fast)) now += 1s;
    return (now - start) / 1s;
  };
  for (const auto seconds : {10, 20, 40, 80, 160, 320, 640, 640}) EXPECT_EQ(relapse(), seconds);
  now += 640s;
  EXPECT_EQ(relapse(), 10);
}

TEST(SpeedRules, OnlyUnprovenTrafficExplainsADelay) {
  const node_times fast{.jitter = {0ms, 1ms}, .round_trip = {1ms, 1ms}};
  const node_times queued{.jitter = {0ms, 1ms}, .round_trip = {0ms, 300ms}};
  traffic_meter meter{10s};
  const auto backlog_ms = [&](std::uint64_t bytes_per_tick, const node_times& own) {
    for (std::size_t tick = 1; tick <= 5 * link_meter::block_samples; ++tick) {
      meter.add(bytes_per_tick, 100ms);
      if (tick % link_meter::block_samples == 0) meter.end_block(own, fast);
    }
    return meter.backlog() / 1ms;
  };
  EXPECT_EQ(backlog_ms(1'000'000, queued), 10'000);
  EXPECT_EQ(backlog_ms(1'000'000, fast), 0);
  EXPECT_EQ(backlog_ms(1'000'000, queued), 0);
  EXPECT_EQ(backlog_ms(2'000'000, queued), 10'000);
}

TEST(SpeedRules, ABusyEventLoopExplainsTheHeartbeatsThatItSkips) {
  for (const auto own_delay : {0s, 1s}) {
    link_meter link;
    for (std::size_t i = 0; i < 4 * link_meter::block_samples; ++i) link.add(1ms, own_delay, i % 2);
    EXPECT_EQ(link.times().jitter.low > 0s, own_delay == 0s);
  }
}

TEST(SpeedRules, RetransmissionsAreJitterEvenIfTheyDelayEveryHeartbeat) {
  link_meter link;
  const auto add_blocks = [&link](duration fastest, duration spread) {
    for (int i = 0; i < 3 * int{link_meter::block_samples}; ++i)
      link.add(fastest + i % 8 * spread / 8, 0s, 0);
    return link.times();
  };
  const auto healthy = add_blocks(1ms, 1ms);
  const auto lossy = add_blocks(2500ms, 800ms);
  EXPECT_EQ(lossy.round_trip.high, 1ms);
  EXPECT_TRUE(has_lossier_links(lossy, healthy));
  EXPECT_FALSE(has_longer_links(lossy, healthy));
  const auto rerouted = add_blocks(500ms, 50ms);
  EXPECT_EQ(rerouted.round_trip.low, 500ms);
  EXPECT_FALSE(has_lossier_links(rerouted, healthy));
}

/// Returns the times of a disk that first syncs single pages in `usual`, and then `bytes` in
/// `busy`.
time_range sync_time_of(duration usual, std::uint64_t bytes, duration busy) {
  sync_meter meter;
  disk_activity total;
  for (int i = 1; i <= 6; ++i) {
    ++total.syncs;
    total.written_bytes += i <= 3 ? 100 : bytes;
    total.sync_time += i <= 3 ? usual : busy;
    meter.add(total, time_point{i * 2s});
  }
  return meter.time();
}

TEST(SpeedRules, LoadExplainsTheSyncsOfADiskThatWasNeverFaster) {
  EXPECT_EQ(sync_time_of(5ms, 1'000'000, 1s).low, 0s);       // The disk writes 1 MB/s.
  EXPECT_GT(sync_time_of(100us, 1'000'000, 1s).low, 800ms);  // The disk has become slow.
  EXPECT_GT(sync_time_of(1s, 1'000'000, 1s).low, 800ms);     // Even a single page was slow.
  EXPECT_GT(sync_time_of(5ms, 100, 1s).low, 800ms);
}

TEST(SpeedRules, ALoadThatADiskHasCarriedExplainsNoSlowSync) {
  sync_meter meter;
  disk_activity total;
  for (int i = 1; i <= 6; ++i) {
    total.syncs += i <= 3 ? 200 : 2;
    total.written_bytes += 2'000'000;
    total.sync_time += 1s;
    meter.add(total, time_point{i * 1s});
  }
  EXPECT_GT(meter.time().low, 300ms);
}

TEST(SpeedRules, ADiskCountsAsBusyOnlyWhileItFinishesLargeSyncs) {
  disk_load_meter meter;
  EXPECT_EQ(meter.update({8s, 8s}, time_point{100s}), 0s);
  EXPECT_EQ(meter.update({1ms, 1s}, time_point{105s}), 0s) << "the disk is erratic";
  EXPECT_EQ(meter.update({0s, 3s}, time_point{110s}), 3s);
  EXPECT_EQ(meter.update({0s, 3s}, time_point{119s}), 3s);
  EXPECT_EQ(meter.update({0s, 3s}, time_point{130s}), 0s) << "the disk hangs";
}

TEST(SpeedTable, PrefersNearNodesThatAreNotImpaired) {
  const node_id a{1}, b{2}, c{3}, d{4};
  speed_table table;
  table.replace({{a, {.round_trip = 6ms}},
                 {b, {.round_trip = 900us}},
                 {c, {.round_trip = 200us}},
                 {d, {.round_trip = 200us, .is_impaired = true}}});
  EXPECT_EQ(table.fastest_of({a, b, c, d}), (std::vector{b, c}));
  EXPECT_EQ(table.fastest_of({d, a}), std::vector{a});
  EXPECT_EQ(table.fastest_of({d}), std::vector{d});
}

}  // namespace
}  // namespace understudy
