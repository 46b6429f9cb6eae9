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

constexpr release_id own_release{7};

/// A ledger to which a test adds the crashes of `handler`.
struct CrashRules : testing::Test {
  CrashRules() { ledger.start(own_release, {}); }

  running_work work_of(std::string_view key, const char* user) const {
    if (key.empty()) return running_work::without_key(handler);
    return running_work::of_request(handler, key, sender_id_of(user, {}));
  }
  crash_record record_of(const running_work& work, release_id release = own_release) {
    return {.node = node_id_of("a"),
            .incarnation = ++crash_count,
            .handler = work.handler,
            .subject = work.subject,
            .at = now,
            .release = release};
  }
  bool add(const crash_record& crash) { return ledger.add({&crash, 1}, now); }
  void crash(std::string_view key, const char* user = "ann") { add(record_of(work_of(key, user))); }

  /// Returns for how many more seconds the work is parked.
  std::int64_t parked_s(std::string_view key, const char* user = "ann", retry_turn turn = {}) {
    const auto pauses = ledger.pauses();
    const auto found = find_pause(*pauses, work_of(key, user), now, turn);
    return found ? (found->until - now) / 1s : 0;
  }

  /// Selects one of the handlers of an entity.
  void select(std::size_t number) {
    handler = intern_handler_label("Op" + std::to_string(number) + " to cart of shop");
  }
  /// Calls the first `count` handlers in turn for `length`, with new keys. Each run crashes.
  /// Returns the numbers of the handlers that have crashed, in order.
  std::vector<std::size_t> call_in_turn(std::size_t count, const std::vector<const char*>& users,
                                        duration length) {
    std::vector<std::size_t> crashed;
    for (const auto end = now + length; now < end; now += 5s)
      for (const auto* user : users)
        for (std::size_t number = 0; number < count; ++number) {
          select(number);
          const auto key = std::to_string(crash_count);
          if (parked_s(key, user) > 0) continue;
          crash(key, user);
          crashed.push_back(number);
        }
    return crashed;
  }

  const char* handler = "Add";
  crash_ledger ledger;
  time_point now{1h};
  std::uint64_t crash_count = 0;
};

TEST_F(CrashRules, ParkTheKeyThenTheCallerThenEverybody) {
  crash("x");
  EXPECT_EQ(parked_s("x", "bob"), 60);
  EXPECT_EQ(parked_s("y"), 0);
  crash("y", "bob");
  EXPECT_EQ(parked_s("z", "bob"), 60);
  EXPECT_EQ(parked_s("z", "ann"), 0);
  EXPECT_EQ(parked_s("y", "ann"), 90) << "the other keys are tried first";
  crash("z", "ann");
  EXPECT_EQ(parked_s("w", "eve"), 60);
  EXPECT_EQ(parked_s("x", "eve"), 90);
}

TEST_F(CrashRules, ParkForEverybodyIfOneCallerEndsThreeNodesAtOnceButOnlyThatTime) {
  for (const auto* key : {"x", "y", "z"}) crash(key);
  EXPECT_EQ(parked_s("w", "bob"), 60);
  now += 1min;
  crash("w");
  EXPECT_EQ(parked_s("v", "ann"), 120);
  EXPECT_EQ(parked_s("v", "bob"), 0);
}

TEST_F(CrashRules, NeverLetOneKeyParkAnother) {
  for (const auto* user : {"ann", "bob", "eve", "ann"}) {
    crash("x", user);
    EXPECT_EQ(parked_s("y", user), 0);
    now += parked_s("x") * 1s;
  }
}

TEST_F(CrashRules, ParkOnlyTheKeyForItsRepeatAfterAWiderPause) {
  crash("x");
  crash("y");
  now += 90s;
  crash("x");
  EXPECT_EQ(parked_s("x"), 120);
  EXPECT_EQ(parked_s("y"), 0);
  EXPECT_EQ(parked_s("z"), 0);
}

TEST_F(CrashRules, DoubleThePauseUpToFifteenMinutes) {
  for (const auto minutes : {1, 2, 4, 8, 15, 15}) {
    crash("");
    crash("");  // Another node at the same moment is no retry.
    EXPECT_EQ(parked_s(""), minutes * 60);
    now += minutes * 1min;
    ledger.expire(now);
  }
}

TEST_F(CrashRules, ForgetACrashTenMinutesAfterItsPause) {
  crash("x");
  now += 11min - 1s;
  crash("y");
  EXPECT_EQ(parked_s("z"), 120);
  now += 13min;
  ledger.expire(now);
  EXPECT_FALSE(ledger.remembers_crashes());
  crash("z");
  EXPECT_EQ(parked_s("z"), 60);
  EXPECT_EQ(parked_s("w"), 0);
}

TEST_F(CrashRules, LetTheNodesTryAgainOneAfterAnother) {
  crash("");
  EXPECT_EQ(parked_s("", "", {0, 3}), 60);
  EXPECT_EQ(parked_s("", "", {1, 3}), 63);
  EXPECT_EQ(parked_s("", "", {2, 3}), 66);
}

TEST_F(CrashRules, ParkOnlyTheKeysOfAnotherRelease) {
  for (const auto release : {release_id{9}, release_id::unknown}) {
    for (const auto* key : {"x", "y", ""}) add(record_of(work_of(key, "ann"), release));
    EXPECT_EQ(parked_s("x", "bob", {2, 3}), 60);
    EXPECT_EQ(parked_s("z"), 0);
    EXPECT_EQ(parked_s(""), 0);
    now += 1min;
  }
  crash("z");
  EXPECT_EQ(parked_s("z"), 60);
  EXPECT_EQ(parked_s("w"), 0);
}

// Clients send each key again as soon as it is no longer parked, and each run crashes.
TEST_F(CrashRules, AllowTwentyCrashesInAnHourWithAnyNumberOfKeysAndCallers) {
  const std::array users{"ann", "bob", "eve"};
  for (std::size_t user_count = 1; user_count <= users.size(); ++user_count)
    for (std::size_t key_count = 1; key_count <= 12; ++key_count) {
      const auto count_before = crash_count;
      for (const auto end = now + 1h; now < end; now += 5s)
        for (std::size_t key = 0; key < key_count; ++key)
          if (parked_s(std::to_string(key), users[key % user_count]) == 0)
            crash(std::to_string(key), users[key % user_count]);
      EXPECT_LE(crash_count - count_before, 20u) << key_count << " keys, users: " << user_count;
      now += 1h;
      ledger.expire(now);
    }
}

TEST(HandlerClass, IsTheEntityTheEffectTheActorOrTheService) {
  for (const auto* each :
       {"Bid to lot of house", "read of lot of house", "cancellation of lot of house",
        "steps and cancellations of lot of house"})
    EXPECT_EQ(class_of_handler(each), "lot of house");
  for (const auto* each : {"Add of house", "keys of Add of house", "partition_by of house"})
    EXPECT_EQ(class_of_handler(each), "house");
  EXPECT_EQ(class_of_handler("Resize to thumbnailer"), "thumbnailer");
  for (const auto* each : {"authenticate", "actor lines", "the request of an operator to house",
                           "dead-letters replay of house"})
    EXPECT_EQ(class_of_handler(each), each);
}

TEST_F(CrashRules, ParkAKeyForAllHandlersOfItsClassAndNothingElseThatHasNotCrashed) {
  select(0);
  crash("x");
  crash("y");
  crash("z", "bob");
  select(1);
  EXPECT_EQ(parked_s("x", "eve"), 90);
  EXPECT_EQ(parked_s("w"), 0);
  handler = "Op0 to order of shop";
  EXPECT_EQ(parked_s("x"), 0);
}

TEST_F(CrashRules, ParkTheContentOfARequestOnlyForItsHandler) {
  add(record_of(running_work::of_request("Reset to display", {}, {})));
  const auto is_parked = [this](const char* label) {
    return find_pause(*ledger.pauses(), running_work::of_request(label, {}, {}), now, {})
        .has_value();
  };
  EXPECT_TRUE(is_parked("Reset to display"));
  EXPECT_FALSE(is_parked("Ask to display"));
}

TEST_F(CrashRules, DoNotCountCodeWithoutAKeyAgainstItsClass) {
  handler = "periodic task of shop";
  crash("");
  handler = "Add of shop";
  crash("x");
  EXPECT_EQ(parked_s("y"), 0);
}

TEST_F(CrashRules, ChargeOneProcessForEachHandlerThatSharesABug) {
  EXPECT_EQ(call_in_turn(8, {"ann"}, 55s).size(), 8u);
  EXPECT_EQ(parked_s("new", "bob"), 0) << "one caller parks only itself";
  EXPECT_EQ(call_in_turn(8, {"bob", "eve"}, 5s).size(), 1u);
}

TEST_F(CrashRules, RotateTheRetriesAmongTheHandlersThatShareABug) {
  call_in_turn(4, {"ann"}, 1min);
  EXPECT_EQ(call_in_turn(4, {"ann"}, 1h), (std::vector<std::size_t>{0, 1, 2, 3, 0, 1, 2}));
}

TEST_F(CrashRules, ReleaseAHandlerThatHasPassedItsRetry) {
  select(7);
  crash("chance");
  call_in_turn(2, {"ann"}, 2min);
  select(7);
  EXPECT_EQ(parked_s("new"), 0);
}

TEST_F(CrashRules, DoNotDependOnTheOrderOrTheAgeOfTheReports) {
  std::vector<crash_record> chain;
  for (const auto minutes : {1, 2, 4, 8, 15, 15, 15, 0}) {
    chain.insert(chain.begin(), record_of(work_of("", "")));
    now += minutes * 1min;
  }
  EXPECT_TRUE(ledger.add(chain, now));
  EXPECT_EQ(parked_s(""), 15 * 60);
  EXPECT_FALSE(ledger.add(chain, now));

  now += crash_age_max + 1min;
  EXPECT_TRUE(ledger.expire(now));
  EXPECT_FALSE(ledger.add(chain, now)) << "or two nodes would report without end";
}

TEST_F(CrashRules, KeepABoundedNumberOfCrashes) {
  const auto oldest = record_of(work_of("x", "ann"));
  for (int i = 0; i < 300; ++i) {
    now += 1s;
    crash("x");
  }
  EXPECT_FALSE(add(oldest)) << "or two nodes would report without end";
  EXPECT_EQ(ledger.crashes().size(), crash_ledger::crashes_max);
}

TEST(CrashFile, KeepsTheKeyOfAnItemAndTheRelease) {
  static_assert(offsetof(crash_entry, extension) == 376);
  const movable_clock time;
  const auto work = running_work::of_item("Ring", std::string(100, 'k'), 5);
  const auto bytes = encode_crash_file(
      {{.node = {}, .handler = work.handler, .subject = work.subject, .release = own_release}},
      time);
  const auto crash = decode_crash_file(bytes, time).at(0);
  EXPECT_EQ(crash.subject.key, work.subject.key);
  EXPECT_EQ(crash.subject.item, 5u);
  EXPECT_EQ(crash.release, own_release);

  // Builds before release 0.1.0 have written entries that end before the extension.
  const auto shorter = bytes.substr(0, offsetof(crash_entry, extension));
  EXPECT_EQ(decode_crash_file(shorter + shorter + bytes + shorter + shorter, time).size(), 1u);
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

/// Decodes the file `crashes` in a folder of tests/data/formats, newest first. That file is a copy
/// of a struct, and its ids are hashes, so either could change unnoticed.
std::vector<crash_record> read_golden_crashes(const std::string& folder) {
  const auto* sources = std::getenv("UNDERSTUDY_SOURCE_DIR");
  if (sources == nullptr) {
    ADD_FAILURE() << "UNDERSTUDY_SOURCE_DIR is not set; run the test with ctest";
    return {};
  }
  const std::ifstream file{std::string{sources} + "/tests/data/formats/" + folder + "/crashes"};
  std::ostringstream bytes;
  bytes << file.rdbuf();
  return decode_crash_file(bytes.str(), movable_clock{});
}

TEST(CrashFile, ReadsTheGoldenFileOfTheFirstRelease) {
  const auto crashes = read_golden_crashes("0.1.0-b8b5f7d13");
  ASSERT_EQ(crashes.size(), 2u);
  for (const auto& each : crashes) {
    EXPECT_EQ(each.node, node_id_of("a"));
    EXPECT_EQ(each.release, release_id{0xf6fc'1910'd068'7cc1});
    EXPECT_EQ(each.cause, crash_cause::ARITHMETIC_ERROR);
    EXPECT_FALSE(each.is_resumed);
  }

  const auto& of_message = crashes[0];
  EXPECT_EQ(of_message.handler, "Refused to ledger of memory");
  EXPECT_EQ(of_message.subject.item, 0xbe29'4540'a4b5'5969u);
  EXPECT_EQ(of_message.subject.key, running_work::of_item("", "x-inbox", 1).subject.key);
  EXPECT_EQ(of_message.subject.shown_key(), "x-inbox");

  const auto& of_request = crashes[1];
  EXPECT_EQ(of_request.handler, "Add to mirror");
  EXPECT_EQ(of_request.subject.item, 0u);
  EXPECT_EQ(of_request.subject.key, 0xc7ce'cd77'3693'ac93u);
  EXPECT_EQ(of_request.subject.sender, sender_id_of("", "127.0.0.1:1"));
}

TEST(CrashFile, SkipsTheShortEntryOfAnEarlierGoldenFile) {
  EXPECT_TRUE(read_golden_crashes("0.1.0-2027-01").empty());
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
