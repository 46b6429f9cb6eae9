// End-to-end tests of the kv service with leader-leader replication: how values, increments and
// expiry times merge, how large counters become, and WATCH of an absent key.
#include "actors/replication/losses/loss_files.hpp"
#include "apps/kv/commands/commands.hpp"
#include "messages/text.hpp"
#include "tests/actors/replication/leader_leader/cluster_fixture.hpp"

#include "apps/kv/kv.capnp.h"

namespace understudy::leader_leader {
namespace {

using namespace std::chrono_literals;

class ExpiryMerging : public testing::Test {
 protected:
  explicit ExpiryMerging(cluster_options options = leaders(2, test_seed()))
      : cluster_{std::move(options), kv::make_service} {}

  using words = std::vector<std::string>;
  struct watched_key {
    std::string key;
    std::string revision;
  };

  void SetUp() override { ASSERT_TRUE(all_lead(cluster_)); }

  /// Runs one command and returns the reply as text. Of an array, returns the first element.
  std::string run(const std::string& node, const words& command) {
    return await(cluster_.client_at(node).call<kv::Command, kv::Reply>(
        [&](auto request) { fill(request, command); }));
  }
  /// Runs the commands between MULTI and EXEC, and returns the reply to the first command.
  std::string transact(const std::string& node, const std::vector<words>& commands,
                       const std::optional<watched_key>& watched = std::nullopt) {
    return await(cluster_.client_at(node).call<kv::Transaction, kv::Reply>([&](auto request) {
      auto list = request.initCommands(static_cast<unsigned>(commands.size()));
      for (unsigned i = 0; i < list.size(); ++i) fill(list[i], commands[i]);
      if (!watched) return;
      auto only = request.initWatched(1)[0];
      only.setKey(bytes_of_word(watched->key));
      only.setRevision(std::stoll(watched->revision));
    }));
  }
  void partition() {
    ASSERT_TRUE(agree(cluster_));
    cluster_.network().isolate({"a"});
  }
  /// Heals the network, and expects the reply at every node.
  void expect_after_heal(const words& command, const std::string& reply) {
    cluster_.network().heal();
    ASSERT_TRUE(agree(cluster_, 10s));
    cluster_.advance(3s);
    for (const auto& node : cluster_.nodes()) EXPECT_EQ(run(node, command), reply) << node;
  }
  std::size_t lost_writes_at(const std::string& node) {
    auto disk = sim::make_disk_port(std::make_shared<sim::disk_access>(cluster_.node(node).disk()));
    std::size_t count = 0;
    EXPECT_TRUE(read_loss_files(*disk, "kv/leaders/losses",
                                {[&](const loss&) { ++count; }, [](const loss_update&) {}}));
    return count;
  }

  simulated_cluster cluster_;

 private:
  static capnp::Data::Reader bytes_of_word(const std::string& word) {
    return {reinterpret_cast<const kj::byte*>(word.data()), word.size()};
  }
  static void fill(kv::Command::Builder request, const words& command) {
    auto list = request.initArguments(static_cast<unsigned>(command.size()));
    for (unsigned i = 0; i < list.size(); ++i) list.set(i, bytes_of_word(command[i]));
  }
  std::string await(call_result<kv::Reply> call) {
    (void)cluster_.advance_until([&] { return call.completed(); }, 10s);
    if (!call.done()) return call.error_message();
    const auto reply = call.reply().isArray() ? call.reply().getArray()[0] : call.reply();
    if (reply.isNil() || reply.isNilArray()) return "nil";
    if (reply.isInteger()) return std::to_string(reply.getInteger());
    if (reply.isBulk()) return std::string{text_of(reply.getBulk())};
    return reply.isOk() ? "OK" : "unexpected reply";
  }
};

TEST_F(ExpiryMerging, IncrementEndsWithTheRecordThatItWasAddedTo) {
  ASSERT_EQ(run("a", {"INCR", "w"}), "1");
  ASSERT_EQ(run("a", {"EXPIRE", "w", "5"}), "1");
  cluster_.advance(3s);
  partition();
  ASSERT_EQ(run("b", {"INCR", "w"}), "2");
  cluster_.node("b").crash();
  ASSERT_EQ(run("a", {"DEL", "w"}), "1");
  cluster_.advance(5s);
  cluster_.node("b").start();
  expect_after_heal({"DBSIZE"}, "0");
}

TEST_F(ExpiryMerging, IncrementThatMissedTheExpiryEndsToo) {
  ASSERT_EQ(run("a", {"INCR", "w"}), "1");
  partition();
  ASSERT_EQ(run("a", {"EXPIRE", "w", "1"}), "1");
  ASSERT_EQ(run("b", {"INCR", "w"}), "2");
  cluster_.advance(5s);
  expect_after_heal({"TTL", "w"}, "-2");
  expect_after_heal({"DBSIZE"}, "0");
}

TEST_F(ExpiryMerging, RateLimiterAtAllNodesLeavesNoKeyBehind) {
  for (int i = 0; i < 1000; ++i) {
    const auto* node = i % 2 == 0 ? "a" : "b";
    const auto key = std::to_string(i % 25);
    if (i % 100 == 30) cluster_.network().isolate({"a"});
    if (i % 100 == 70) cluster_.network().heal();
    if (run(node, {"INCR", key}) == "1") run(node, {"PEXPIRE", key, "250"});
    cluster_.advance(3ms);
  }
  expect_after_heal({"DBSIZE"}, "0");
}

TEST_F(ExpiryMerging, IncrementsWithExpireAreSummed) {
  partition();
  for (int i = 0; i < 42; ++i)
    transact(i < 30 ? "a" : "b", {{"INCR", "hits"}, {"EXPIRE", "hits", "600"}});
  expect_after_heal({"GET", "hits"}, "42");
  EXPECT_GT(std::stoi(run("a", {"TTL", "hits"})), 500);
  EXPECT_EQ(lost_writes_at("a") + lost_writes_at("b"), 0u);
}

TEST_F(ExpiryMerging, IncrementsOfAnExpiredCounterAreSummed) {
  for (int i = 0; i < 5; ++i) {  // In some rounds, the increments come before the sweep.
    const auto key = std::to_string(i);
    ASSERT_EQ(run("a", {"SET", key, "100", "PX", "50"}), "OK");
    partition();
    cluster_.advance(50ms);
    for (const auto* node : {"a", "b"}) ASSERT_EQ(run(node, {"INCR", key}), "1");
    expect_after_heal({"GET", key}, "2");
  }
}

TEST_F(ExpiryMerging, ExpireDoesNotRestoreAnOldValue) {
  ASSERT_EQ(run("a", {"SET", "s", "empty", "EX", "600"}), "OK");
  partition();
  ASSERT_EQ(run("a", {"SET", "s", "book", "EX", "600"}), "OK");
  cluster_.advance(1s);
  ASSERT_EQ(run("b", {"EXPIRE", "s", "900"}), "1");
  expect_after_heal({"GET", "s"}, "book");
  EXPECT_GT(std::stoi(run("a", {"TTL", "s"})), 800);
  EXPECT_EQ(lost_writes_at("a") + lost_writes_at("b"), 0u);
}

TEST_F(ExpiryMerging, ExpireDoesNotUndoADelete) {
  for (const words& remove : {words{"DEL", "s"}, words{"FLUSHALL"}}) {
    ASSERT_EQ(run("a", {"SET", "s", "in", "EX", "600"}), "OK");
    partition();
    ASSERT_EQ(run("b", {"EXPIRE", "s", "900"}), "1");
    run("a", remove);
    expect_after_heal({"GET", "s"}, "nil");
    expect_after_heal({"DBSIZE"}, "0");
    EXPECT_EQ(lost_writes_at("a") + lost_writes_at("b"), 0u);
  }
}

TEST_F(ExpiryMerging, SweepSparesOnlyTheKeysThatAnUnreachableNodeMayHaveRenewed) {
  ASSERT_EQ(run("a", {"SET", "renewed", "in", "EX", "3"}), "OK");
  ASSERT_EQ(run("a", {"SET", "idle", "in", "EX", "3"}), "OK");
  partition();
  ASSERT_EQ(run("b", {"EXPIRE", "renewed", "900"}), "1");
  cluster_.advance(1s);
  ASSERT_EQ(run("a", {"SET", "newer", "in", "EX", "1"}), "OK");
  cluster_.advance(10s);
  EXPECT_EQ(run("a", {"DBSIZE"}), "2");
  expect_after_heal({"GET", "renewed"}, "in");
  expect_after_heal({"DBSIZE"}, "1");
}

/// Node a, which runs the sweep, has a value and a counter that expire in 20 s.
class RenewalAtAPeer : public ExpiryMerging {
 protected:
  RenewalAtAPeer()
      : ExpiryMerging({.seed = test_seed(),
                       .timing = *timing::profile("lan"),
                       .replication = replication_pattern::leader_leader}) {}

  void create_keys() {
    ASSERT_EQ(run("a", {"SET", "value", "in", "EX", "20"}), "OK");
    ASSERT_EQ(run("a", {"INCR", "counter"}), "1");
    ASSERT_EQ(run("a", {"EXPIRE", "counter", "20"}), "1");
    cluster_.advance(3s);
  }
  void renew_at_b() {
    cluster_.advance(1s);
    ASSERT_EQ(run("b", {"PERSIST", "value"}), "1");
    ASSERT_EQ(run("b", {"EXPIRE", "counter", "86400"}), "1");
  }
  void let_two_hours_pass() {
    for (const auto& node : cluster_.nodes()) cluster_.node(node).clock().jump(2h);
    cluster_.advance(15s);
  }
  void expect_renewed() {
    expect_after_heal({"GET", "value"}, "in");
    expect_after_heal({"GET", "counter"}, "1");
  }
};

TEST_F(RenewalAtAPeer, SurvivesTheReturnOfAStoppedNode) {
  create_keys();
  cluster_.node("a").crash();
  renew_at_b();
  for (int i = 0; i < 100; ++i) run("b", {"SET", "other", std::string(50'000, 'x')});
  let_two_hours_pass();
  cluster_.node("a").start();
  ASSERT_TRUE(all_lead(cluster_));
  expect_renewed();
}

TEST_F(RenewalAtAPeer, SurvivesALongNetworkPartition) {
  create_keys();
  cluster_.network().isolate({"b"});
  renew_at_b();
  let_two_hours_pass();
  expect_renewed();
}

TEST_F(RenewalAtAPeer, SurvivesIfBothSidesGiveACounterItsFirstExpiryTime) {
  ASSERT_EQ(run("a", {"INCR", "counter"}), "1");
  cluster_.advance(3s);
  cluster_.network().isolate({"b"});
  cluster_.advance(5s);
  ASSERT_EQ(run("a", {"EXPIRE", "counter", "60"}), "1");
  ASSERT_EQ(run("b", {"EXPIRE", "counter", "86400"}), "1");
  let_two_hours_pass();
  expect_after_heal({"GET", "counter"}, "1");
}

TEST_F(RenewalAtAPeer, SurvivesIfThePeerHasReceivedTheKeyThroughAThirdNode) {
  cluster_.network().split({"a"}, {"b"});
  cluster_.advance(5s);
  ASSERT_EQ(run("a", {"SET", "brief", "in", "PX", "100"}), "OK");
  create_keys();
  cluster_.advance(5s);
  EXPECT_EQ(run("a", {"DBSIZE"}), "2") << "the sweep does not wait for the direct link";
  cluster_.network().isolate({"b"});
  renew_at_b();
  let_two_hours_pass();
  expect_renewed();
}

TEST_F(ExpiryMerging, SweepErasesNewKeysWhileAPeerDoesNotHearTheNode) {
  ASSERT_EQ(run("b", {"SET", "old", "in"}), "OK");
  cluster_.network().cut("a", "b");
  cluster_.advance(5s);
  ASSERT_EQ(run("b", {"SET", "undelivered", "in"}), "OK");
  ASSERT_EQ(run("a", {"SET", "newer", "in", "EX", "1"}), "OK");
  cluster_.advance(5s);
  EXPECT_EQ(run("a", {"DBSIZE"}), "1");
}

TEST_F(ExpiryMerging, OnlyTheOverwrittenValueIsListedAsLost) {
  partition();
  ASSERT_EQ(run("a", {"SET", "s", "older"}), "OK");
  ASSERT_EQ(run("a", {"EXPIRE", "s", "900"}), "1");
  cluster_.advance(1s);
  ASSERT_EQ(run("b", {"SET", "s", "first"}), "OK");
  ASSERT_EQ(run("b", {"EXPIRE", "s", "900"}), "1");
  ASSERT_EQ(run("b", {"SET", "s", "second"}), "OK");
  expect_after_heal({"GET", "s"}, "second");
  EXPECT_EQ(lost_writes_at("a"), 1u);
  EXPECT_EQ(lost_writes_at("b"), 0u);
}

TEST_F(ExpiryMerging, ADeleteOfACounterThatLosesToASetIsListed) {
  ASSERT_EQ(run("a", {"SET", "n", "5"}), "OK");
  ASSERT_EQ(run("a", {"INCR", "n"}), "6");
  ASSERT_TRUE(agree(cluster_));
  partition();
  ASSERT_EQ(run("b", {"SET", "n", "7"}), "OK");
  cluster_.advance(1s);
  ASSERT_EQ(run("a", {"DEL", "n"}), "1");
  expect_after_heal({"GET", "n"}, "7");
  EXPECT_EQ(lost_writes_at("a"), 1u);
}

TEST_F(ExpiryMerging, IncrementsAreListedOnlyIfAConcurrentValueIsNoNumber) {
  partition();
  for (const auto* key : {"text", "text", "number", "number at last"}) run("a", {"INCR", key});
  for (const auto* key : {"text", "number at last"}) run("b", {"SET", key, "abc"});
  for (const auto* key : {"number", "number at last"}) run("b", {"SET", key, "5"});
  expect_after_heal({"GET", "text"}, "abc");
  EXPECT_EQ(run("a", {"GET", "number at last"}), "6");
  EXPECT_EQ(lost_writes_at("a"), 2u);
  EXPECT_EQ(lost_writes_at("b"), 0u);
}

TEST_F(ExpiryMerging, ARenewalIsListedIfAnOlderWriteOverridesIt) {
  const std::vector<words> older{{"SET", "0", "new"},
                                 {"PERSIST", "1"},
                                 {"EXPIRE", "2", "900"},
                                 {"EXPIRE", "3", "500"},
                                 {"SET", "4", "new", "EX", "100"}};
  for (const auto& each : older) ASSERT_EQ(run("a", {"SET", each[1], "old", "EX", "600"}), "OK");
  partition();
  for (const auto& each : older) run("b", each);
  cluster_.advance(1s);
  for (const auto& each : older) ASSERT_EQ(run("a", {"EXPIRE", each[1], "500"}), "1");
  expect_after_heal({"TTL", "0"}, "-1");
  EXPECT_EQ(lost_writes_at("a"), 3u);
  EXPECT_EQ(lost_writes_at("b"), 0u);
}

TEST_F(ExpiryMerging, CounterDoesNotGrowWithRestarts) {
  std::vector<std::uint64_t> sizes;
  for (int i = 0; i < 10; ++i) {
    cluster_.node("a").restart();
    ASSERT_TRUE(all_lead(cluster_));
    cluster_.advance(10ms);  // Long enough to hear from node b, but less than a heartbeat.
    ASSERT_EQ(run("a", {"INCR", "n"}), std::to_string(i + 1));
    cluster_.advance(2s);
    sizes.push_back(cluster_.node("a").replicas().front()->record_bytes());
  }
  EXPECT_EQ(sizes.back(), sizes[2]);
  expect_after_heal({"GET", "n"}, "10");
}

TEST_F(ExpiryMerging, WatchOfAnAbsentKeyFailsOnlyIfThatKeyIsWritten) {
  const watched_key first{"new", run("a", {"WATCH", "new"})};
  ASSERT_EQ(run("a", {"SET", "other", "1"}), "OK");
  ASSERT_EQ(run("a", {"DEL", "other"}), "1");
  EXPECT_EQ(transact("a", {{"SET", "new", "1"}}, first), "OK");
  ASSERT_EQ(run("a", {"DEL", "new"}), "1");
  EXPECT_EQ(transact("a", {{"SET", "new", "2"}}, first), "nil");
}

}  // namespace
}  // namespace understudy::leader_leader
