// Tests key_scan, with which a frontend implements KEYS and RANDOMKEY as a series of SCAN requests.
// The tests run in process and check the results and the bound on the work per SCAN.
#include "apps/kv/commands/routing.hpp"
#include "apps/kv/scans/key_scan.hpp"
#include "tests/apps/kv/in_process_kv.hpp"
#include "tests/apps/kv/reply_keys.hpp"

#include <gtest/gtest.h>

#include <deque>
#include <functional>
#include <set>

namespace kv::test {
namespace {

// A scan may exceed the budget to finish a slot.
constexpr std::uint64_t visited_max = understudy::scan_budget::default_steps + 1000;

class KeyScan : public testing::TestWithParam<std::uint32_t> {
 protected:
  KeyScan() {
    for (std::uint32_t i = 0; i < partitions(); ++i)
      parts.emplace_back().view.part = {i, partitions()};
  }
  std::uint32_t partitions() const { return GetParam(); }
  in_process_kv& partition_for(const std::vector<std::string_view>& command) {
    const auto place =
        partitions() > 1 ? route_of(command, partitions()) : understudy::request_route{};
    return parts[place.partition];
  }
  void set(const std::string& key, const std::string& expiry = "9000000") {
    partition_for({"SET", key, "v"}).command({"SET", key, "v", "PX", expiry});
  }
  void advance_clock(std::int64_t milliseconds) {
    for (auto& each : parts) each.view.now += milliseconds;
  }

  /// Runs `command` to completion and returns the RESP reply. Calls `during` before each SCAN.
  std::string run_scan(const std::vector<std::string_view>& command, std::uint64_t random = 0,
                       const std::function<void()>& during = {}, std::size_t bytes_max = 1u << 30) {
    key_scan tested{command, {partitions(), random, bytes_max}};
    scans = 0;
    while (!tested.is_done()) {
      std::deque<std::vector<std::string>> sent;
      while (const auto scan = tested.next()) sent.emplace_back(scan->begin(), scan->end());
      for (const auto& scan : sent) {
        if (during) during();
        auto& part = partition_for({scan.begin(), scan.end()});
        const auto before = part.view.visited;
        const auto answer = part.execute_command(scan);
        EXPECT_LE(part.view.visited - before, visited_max);
        capnp::FlatArrayMessageReader reader{understudy::as_words(answer)};
        tested.handle_reply(reader.getRoot<Reply>());
        ++scans;
      }
    }
    std::string out;
    resp_writer writer{out, false};
    while (tested.write_chunk(writer)) {
    }
    return out;
  }

  std::deque<in_process_kv> parts;
  int scans = 0;
};

INSTANTIATE_TEST_SUITE_P(Partitions, KeyScan, testing::Values(1, 2, 9));

TEST_P(KeyScan, ListsEachStableKeyExactlyOnce) {
  std::multiset<std::string> stable_keys;
  for (int i = 0; i < 30'000; ++i) {
    stable_keys.insert("there" + std::to_string(i));
    set("there" + std::to_string(i));
  }
  int n = 0;
  const auto reply = run_scan({"KEYS", "there*"}, 0, [&] {
    for (int i = 0; i < 50; ++i) set("new" + std::to_string(++n));
  });
  EXPECT_EQ(reply.substr(0, 8), "*30000\r\n");
  EXPECT_EQ(keys_in(reply), stable_keys);
  EXPECT_GE(scans, 8);
}

TEST_P(KeyScan, FindsNoKeysInAnEmptyDatabase) {
  EXPECT_EQ(run_scan({"KEYS", "*"}), "*0\r\n");
  EXPECT_EQ(run_scan({"RANDOMKEY"}, 12345), "$-1\r\n");
  EXPECT_LE(scans, static_cast<int>(partitions()) + 1);
}

// Expired keys stay in storage until the periodic expiry task removes them.
TEST_P(KeyScan, FindsTheOnlyLiveKeyAmongManyExpiredKeys) {
  for (int i = 0; i < 30'000; ++i) set("short" + std::to_string(i), "10");
  set("only");
  advance_clock(10);
  for (const std::uint64_t random : {0ull, 16383ull, 16384ull, 123456789ull, ~0ull})
    EXPECT_EQ(run_scan({"randomkey"}, random), "$4\r\nonly\r\n") << random;
  EXPECT_EQ(run_scan({"KEYS", "*"}), "*1\r\n$4\r\nonly\r\n");
  advance_clock(9'000'000);
  EXPECT_EQ(run_scan({"RANDOMKEY"}, 77), "$-1\r\n");
}

TEST_P(KeyScan, RandomKeyReturnsVaryingKeys) {
  for (int i = 0; i < 100; ++i) set("k" + std::to_string(i));
  std::set<std::string> seen;
  for (std::uint64_t i = 1; i < 200; ++i)
    seen.insert(run_scan({"RANDOMKEY"}, i * 0x9e3779b97f4a7c15u));
  EXPECT_GT(seen.size(), 40u);
}

TEST_P(KeyScan, FailsWhenTheReplyExceedsTheSizeLimit) {
  for (int i = 0; i < 10'000; ++i) set("key" + std::to_string(i));
  const auto reply = run_scan({"KEYS", "*"}, 0, {}, 50'000);
  EXPECT_TRUE(reply.starts_with("-ERR the reply would exceed 50000 bytes")) << reply;
}

TEST(KeyScanFailure, ReturnsTheErrorOfTheFirstFailedScan) {
  const std::vector<std::string_view> keys{"KEYS", "*"};
  key_scan tested{keys, {.partitions = 3}};
  while (tested.next()) {
  }
  tested.fail("TRYAGAIN no leader");
  EXPECT_FALSE(tested.is_done()) << "two scans are still in flight";
  tested.fail("BUSY");
  tested.fail("BUSY");
  ASSERT_TRUE(tested.is_done());
  std::string out;
  resp_writer writer{out, false};
  EXPECT_FALSE(tested.write_chunk(writer));
  EXPECT_EQ(out, "-TRYAGAIN no leader\r\n");
}

}  // namespace
}  // namespace kv::test
