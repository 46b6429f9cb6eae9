#include "runtime/core/config/timing.hpp"
#include "runtime/node/crashes/crash_ledger.hpp"
#include "runtime/node/crashes/pause_rules.hpp"
#include "tests/actors/heartbeat/monitored_node.hpp"

#include <gtest/gtest.h>

#include <cstdlib>
#include <fstream>
#include <sstream>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;

crash_record crash_of(const char* user, duration at) {
  return {.node = node_id_of("a"),
          .incarnation = static_cast<std::uint64_t>(at.count()),
          .handler = "Add",
          .subject = running_work::of_request("Add", "x", sender_id_of(user, {})).subject,
          .at = time_point{at}};
}

TEST(CrashLedger, CountsACrashForTenMinutesAfterItsPause) {
  for (const auto second : {11min - 1s, 11min + 0s}) {
    crash_ledger ledger;
    ledger.add(crash_of("ann", 0s), time_point{});
    ledger.add(crash_of("bob", second), time_point{second});
    ledger.expire(time_point{second + 59s});
    EXPECT_EQ(find_pause(*ledger.all(), "Add", time_point{second + 59s}).value().scope,
              second < 11min ? pause_scope::everybody : pause_scope::key);
    EXPECT_FALSE(find_pause(*ledger.all(), "Add", time_point{second + 60s}));
    EXPECT_FALSE(find_pause(*ledger.all(), "Get", time_point{second}));
    ledger.expire(time_point{second + 12min});
    EXPECT_FALSE(ledger.add(crash_of("bob", second), time_point{second + 12min}));
    EXPECT_TRUE(ledger.all()->empty());
  }
}

TEST(CrashLedger, IsBoundedAndKeepsBackgroundWorkBesideAFloodOfRequests) {
  crash_ledger ledger;
  auto task = crash_of("", 0s);
  task.subject = running_work::of_background("task", 7).subject;
  ledger.add(task, {});
  for (int i = 1; i <= 300; ++i) EXPECT_TRUE(ledger.add(crash_of("ann", i * 1s), {}));
  EXPECT_FALSE(ledger.add(crash_of("ann", 1s), {})) << "or two nodes would report without end";
  EXPECT_EQ(std::ssize(*ledger.all()), crash_ledger::crashes_per_kind_max + 1);
  EXPECT_TRUE(ledger.has_crashed(7));
}

TEST(CrashFile, SkipsATornEntryAndATimeInTheFuture) {
  const movable_clock time;
  const crash_entry entry{.incarnation = 5, .wall_ms = INT64_MAX};
  const std::string whole{entry.bytes()};
  const auto torn = whole.substr(0, 100);
  const auto crashes = decode_crash_file(whole + torn + whole + torn, time);
  ASSERT_EQ(crashes.size(), 2u);
  EXPECT_EQ(crashes[0].incarnation, 5u);
  EXPECT_EQ(crashes[0].at, time.now());
}

// The file is a copy of a struct, and its ids are hashes, so either could change unnoticed.
TEST(CrashFile, ReadsTheGoldenFile) {
  const auto* sources = std::getenv("UNDERSTUDY_SOURCE_DIR");
  ASSERT_NE(sources, nullptr);
  const std::ifstream file{std::string{sources} + "/tests/data/formats/0.1.0-2027-01/crashes"};
  std::ostringstream bytes;
  bytes << file.rdbuf();

  const auto crashes = decode_crash_file(bytes.str(), movable_clock{});
  ASSERT_EQ(crashes.size(), 1u);
  const auto& crash = crashes.front();
  const auto* handler = "Provoke to vase of shop";
  const auto request = running_work::of_request(handler, "x", sender_id_of("", "127.0.0.1:1"));
  EXPECT_EQ(crash.node, node_id_of("a"));
  EXPECT_EQ(crash.handler, handler);
  EXPECT_EQ(crash.subject.kind, work_subject::category::request);
  EXPECT_EQ(crash.subject.id, request.subject.id);
  EXPECT_EQ(crash.subject.sender, request.subject.sender);
  EXPECT_EQ(crash.subject.shown_key(), "x");
  EXPECT_EQ(crash.cause, crash_cause::ARITHMETIC_ERROR);
  EXPECT_FALSE(crash.is_resumed);
}

TEST(SenderId, IsTheUserOrElseTheAddress) {
  EXPECT_EQ(sender_id_of("ann", "10.0.0.1:1"), sender_id_of("ann", "10.0.0.2:2"));
  EXPECT_EQ(sender_id_of("", "10.0.0.1:1"), sender_id_of("", "10.0.0.1:2"));
  EXPECT_NE(sender_id_of("", "10.0.0.1:1"), sender_id_of("", "10.0.0.2:1"));
  EXPECT_EQ(client_address_of("[2001:db8:0:1:a::b]:80"), "2001:db8:0:1::/64");
  EXPECT_EQ(client_address_of("[fe80::1%eth0]:80"), "fe80::/64");
}

TEST(HandlerTimeout, IsTwiceTheRequestTimeoutUnlessTheStallTimeoutIsSet) {
  EXPECT_EQ(timing{.request_timeout = 1s}.handler_timeout(), 10s);
  EXPECT_EQ(timing{.request_timeout = 7s}.handler_timeout(), 14s);
  EXPECT_EQ(timing{.stall_timeout = 6s}.handler_timeout(), 6s);
  EXPECT_EQ(timing{.is_stall_timeout_set = true}.handler_timeout(), 30s);
}

}  // namespace
}  // namespace understudy::test
