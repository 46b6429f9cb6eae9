// Reproduces anomalies reported for other multi-writer systems, and checks that leader-leader
// replication gives the correct result.
#include "apps/kv/commands/commands.hpp"
#include "messages/text.hpp"
#include "tests/actors/replication/leader_leader/cluster_fixture.hpp"

#include "apps/kv/kv.capnp.h"

namespace understudy::leader_leader {
namespace {

using namespace std::chrono_literals;

class OtherSystems : public testing::Test {
 protected:
  using words = std::vector<std::string>;

  /// Runs a command at `node` and returns the reply as text. Returns "rejected" if the handler
  /// failed, and "unknown" if the request did not succeed for any other reason.
  std::string run(const std::string& node, const words& what) {
    auto call = cluster_.client_at(node).call<kv::Command, kv::Reply>([&](auto to) {
      auto list = to.initArguments(static_cast<unsigned>(what.size()));
      for (unsigned i = 0; i < list.size(); ++i)
        list.set(i, {reinterpret_cast<const kj::byte*>(what[i].data()), what[i].size()});
    });
    (void)cluster_.advance_until([&] { return call.completed(); }, 10s);
    if (!call.done()) return call.reason() == message::Reason::FAILED ? "rejected" : "unknown";
    const auto answer = call.reply();
    if (answer.isNil()) return "nil";
    if (answer.isInteger()) return std::to_string(answer.getInteger());
    if (answer.isBulk()) return std::string{text_of(answer.getBulk())};
    return answer.isOk() ? "OK" : "another answer";
  }
  /// Waits for the replicas to converge, and checks that every node returns `value` for `key` two
  /// seconds later.
  void expect(const std::string& key, const std::string& value) {
    ASSERT_TRUE(agree(cluster_, 10s));
    cluster_.advance(2s);
    for (const auto& node : cluster_.nodes()) EXPECT_EQ(run(node, {"GET", key}), value) << node;
  }
  void cut_off(const std::string& node) {
    cluster_.network().isolate({node});
    cluster_.advance(1s);
  }
  void SetUp() override { ASSERT_TRUE(all_lead(cluster_)); }

  simulated_cluster cluster_{leaders(3, test_seed()), kv::make_service};
};

// medic/cht-core #2157 (CouchDB): a delete removed only one of two conflicting revisions, and the
// other revision became visible.
TEST_F(OtherSystems, DeleteRemovesAllObservedSiblings) {
  cut_off("a");
  for (const auto* node : {"a", "b"}) ASSERT_EQ(run(node, {"SET", "k", node}), "OK");
  cluster_.network().heal();
  ASSERT_TRUE(agree(cluster_));
  EXPECT_EQ(run("c", {"DEL", "k"}), "1");
  expect("k", "nil");
}

// apache/couchdb #1418, #2139: a document that was recreated after a delete was not replicated. In
// this test, the isolated node c also deletes the original version concurrently.
TEST_F(OtherSystems, RecreatedKeySurvivesAConcurrentDelete) {
  ASSERT_EQ(run("a", {"SET", "k", "1"}), "OK");
  ASSERT_TRUE(agree(cluster_));
  cut_off("c");
  for (int i = 2; i < 5; ++i) {
    EXPECT_EQ(run(i % 2 == 0 ? "a" : "b", {"DEL", "k"}), "1");
    ASSERT_EQ(run("a", {"SET", "k", std::to_string(i)}), "OK");
    cluster_.advance(100ms);
  }
  EXPECT_EQ(run("c", {"DEL", "k"}), "1");
  cluster_.network().heal();
  expect("k", "4");
}

// yugabyte/yugabyte-db #32545: compaction dropped the timestamp of the newer value, so a delayed
// older write replaced the newer value permanently.
TEST_F(OtherSystems, DelayedOlderWriteLosesEvenAfterCompaction) {
  cut_off("c");
  ASSERT_EQ(run("c", {"SET", "k", "older"}), "OK");
  cluster_.advance(10ms);
  ASSERT_EQ(run("a", {"SET", "k", "newer"}), "OK");
  for (int i = 0; i < 400; ++i)
    ASSERT_EQ(run("a", {"SET", std::to_string(i % 20), std::string(2000, '.')}), "OK");
  cluster_.node("a").restart();
  ASSERT_TRUE(all_lead(cluster_));
  cluster_.network().heal();
  expect("k", "newer");
}

// Yolean/kubernetes-mysql-cluster #38: the nodes ran one at a time, and the writes of all but one
// node were lost.
TEST_F(OtherSystems, WritesSurviveWhenNodesRunOneAtATime) {
  for (int round = 0; round < 3; ++round)
    for (const std::string node : {"a", "b", "c"}) {
      for (const auto& each : cluster_.nodes())
        if (cluster_.node(each).running()) cluster_.node(each).crash();
      cluster_.node(node).start();
      ASSERT_TRUE(cluster_.advance_until([&] { return leads(cluster_, node); }, 10s));
      ASSERT_EQ(run(node, {"SET", node, std::to_string(round)}), "OK");
      ASSERT_NE(run(node, {"INCR", "all"}), "unknown");
    }
  for (const auto* node : {"a", "b"}) cluster_.node(node).start();
  ASSERT_TRUE(all_lead(cluster_, 10s));
  for (const auto* node : {"a", "b", "c"}) expect(node, "2");
  expect("all", "9");
}

// percona/galera #307: a node that was killed during catch-up resumed with a gap in the applied
// writes.
TEST_F(OtherSystems, NodeKilledDuringCatchUpMissesNoWrites) {
  const std::string long_value(1000, '.');
  cluster_.node("c").crash();
  for (int i = 0; i < 300; ++i)
    ASSERT_EQ(run(i % 2 == 0 ? "a" : "b", {"SET", std::to_string(i), long_value}), "OK");
  for (int i = 0; i < 10; ++i) {
    cluster_.node("c").start();
    cluster_.advance(20ms * i);
    cluster_.node("c").crash();
  }
  cluster_.node("c").start();
  ASSERT_TRUE(all_lead(cluster_, 10s));
  expect("299", long_value);
}

// Redis Active-Active: FLUSHALL removes only the writes that the flushing replica has observed.
// Concurrent writes survive.
TEST_F(OtherSystems, FlushRemovesOnlyObservedWrites) {
  for (const auto* key : {"old", "k"}) ASSERT_EQ(run("a", {"SET", key, "1"}), "OK");
  ASSERT_EQ(run("a", {"INCR", "n"}), "1");
  ASSERT_TRUE(agree(cluster_));
  cut_off("a");
  ASSERT_EQ(run("b", {"SET", "k", "2"}), "OK");
  ASSERT_EQ(run("b", {"INCR", "n"}), "2");
  ASSERT_EQ(run("a", {"FLUSHALL"}), "OK");
  cluster_.network().heal();
  expect("old", "nil");
  expect("k", "2");
  expect("n", "1");
}

}  // namespace
}  // namespace understudy::leader_leader
