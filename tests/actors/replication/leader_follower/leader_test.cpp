// Tests a single leader actor on a manual node. Each test injects follower replies and checks
// quorum counting, batching and heartbeats.
#include "actors/replication/leader_follower/leader.hpp"
#include "tests/actors/replication/leader_follower/append_service.hpp"
#include "tests/actors/replication/leader_follower/fake_log.hpp"
#include "tests/actors/replication/leader_follower/role_fixture.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <map>

#include "messages/leader_follower.capnp.h"
#include "messages/request.capnp.h"

namespace understudy::test {

using namespace raft;
namespace {

/// A log that keeps whole entries in memory, so that the leader can replicate them.
class caching_log final : public fake_log {
 public:
  void append(log_entry entry, log_index commit) override {
    entries_.push_back(entry);
    fake_log::append(std::move(entry), commit);
  }
  std::vector<log_entry> read_cached(log_index first, std::size_t) const override {
    return {entries_.begin() + static_cast<std::ptrdiff_t>(first.value - 1), entries_.end()};
  }

 private:
  std::vector<log_entry> entries_;
};

class Leader : public testing::Test {
 protected:
  explicit Leader(
      service definition = append_service(),
      const std::function<void(raft::group&)>& change = [](raft::group&) {}) {
    auto log = std::make_unique<caching_log>();
    log->store_vote({{1}, node_.node()->id}, [] {});
    auto store = store_with(std::move(log));
    store_ = store.get();
    auto start = make_role_args(node_, std::move(store), {}, {}, std::move(definition));
    auto replica_group = std::make_shared<raft::group>(*start.group);
    change(*replica_group);
    start.group = std::move(replica_group);
    role_ = node_.system().spawn<leader_actor>(std::move(start), leader);
    node_.run();
  }
  ~Leader() override {
    caf::anon_send_exit(role_, caf::exit_reason::kill);
    node_.run();
  }

  struct follower_reply {
    std::uint64_t disk;
    std::uint64_t match = 0;
    std::uint64_t round = 0;
    bool recovering = false;
  };
  void receive_reply(const std::string& follower, const follower_reply& reported) {
    caf::anon_send(role_, make_frame<message::AppendReply>(
                              {0, {node_id_of(follower), replica_key_}, replica_key_, {1}},
                              [&](message::AppendReply::Builder reply) {
                                reply.setMatch(reported.match);
                                reply.setRound(reported.round);
                                reply.setDiskId(reported.disk);
                                reply.setRecovering(reported.recovering);
                                reply.setRequestsAdmission(reported.recovering);
                              }));
    node_.run();
  }
  bool admits(const std::string& follower) {
    return std::ranges::any_of(std::exchange(node_.network().sent, {}), [&](const auto& sent) {
      return sent.first == node_id_of(follower) &&
             sent.second.type() == capnp::typeId<message::Admitted>();
    });
  }
  /// Returns true if the leader sent an AppendRequest since the previous call.
  bool leads() {
    return std::ranges::any_of(std::exchange(node_.network().sent, {}), [](const auto& sent) {
      return sent.second.type() == capnp::typeId<message::AppendRequest>();
    });
  }
  session_id open_session() {
    caf::anon_send(role_, make_frame<message::OpenSession>({0, client_, replica_key_, {}},
                                                           [](auto open) { open.setNonce(1); }));
    node_.run();
    for (const auto& follower : {"b", "c"})
      receive_reply(follower, {.disk = 1, .match = store_->log->last_index().value});
    for (const auto& [to, f] : std::exchange(node_.network().sent, {}))
      if (f.type() == capnp::typeId<message::SessionOpened>())
        return {opened_frame{f}.body<message::SessionOpened>().getSession()};
    return {};
  }
  template <class Body>
  void submit(session_id session, std::uint64_t sequence, message::Acknowledge when,
              const std::string& key, epoch pinned = {}) {
    caf::anon_send(role_,
                   make_frame<message::SubmitBatch>({0, client_, replica_key_, pinned},
                                                    [&](message::SubmitBatch::Builder b) {
                                                      b.setSession(session.value);
                                                      b.setFirstPending(1);
                                                      b.setAcknowledge(when);
                                                      auto request = b.initRequests(1)[0];
                                                      request.setSequence(sequence);
                                                      request.setType(capnp::typeId<Body>());
                                                      request.getBody().initAs<Body>().setKey(key);
                                                    }));
    node_.run();
  }
  void submit(session_id session, std::uint64_t sequence, message::Acknowledge when) {
    submit<AppendOnce>(session, sequence, when, "x");
  }
  /// Returns the entry count of each non-empty AppendRequest sent to `follower` since the previous
  /// call.
  std::vector<unsigned> entries_sent(const std::string& follower) {
    std::vector<unsigned> sizes;
    for (const auto& [to, f] : std::exchange(node_.network().sent, {})) {
      if (to != node_id_of(follower) || f.type() != capnp::typeId<message::AppendRequest>())
        continue;
      opened_frame opened{f};
      const auto entries = opened.body<message::AppendRequest>().getEntries().size();
      if (entries > 0) sizes.push_back(entries);
    }
    return sizes;
  }
  /// Returns the previous index and the may_overtake flag of each heartbeat sent to `follower`
  /// since the previous call.
  std::vector<std::pair<std::uint64_t, bool>> heartbeats_sent(const std::string& follower) {
    std::vector<std::pair<std::uint64_t, bool>> heartbeats;
    for (const auto& [to, f] : std::exchange(node_.network().sent, {})) {
      if (to != node_id_of(follower) || f.type() != capnp::typeId<message::AppendRequest>())
        continue;
      opened_frame opened{f};
      const auto request = opened.body<message::AppendRequest>();
      if (request.getEntries().size() == 0)
        heartbeats.emplace_back(request.getPreviousIndex(), f.head().may_overtake);
    }
    return heartbeats;
  }
  /// Advances time to the next heartbeat. The admission test sends no round above `newest_round`.
  void heartbeat() { node_.advance(node_.node()->timing.leader_heartbeat); }

  static constexpr std::uint64_t newest_round = 3;
  manual_node node_;
  replica_store* store_ = nullptr;
  const actor_key replica_key_ = test_replica_key();
  const address client_{node_id_of("c"), actor_key_of("client")};
  caf::actor role_;
};

// An acknowledgement sent before a disk loss arrives after the first reply from the new disk. The
// leader must not admit the follower based on this stale acknowledgement.
TEST_F(Leader, DoesNotAdmitFollowerOnReplyFromLostDisk) {
  receive_reply("b", {.disk = 1});
  receive_reply("c", {.disk = 7, .match = 1, .round = 1});
  ASSERT_EQ(store_->commit, log_index{1});
  receive_reply("b", {.disk = 2, .recovering = true});
  receive_reply("b", {.disk = 1, .match = 1});
  heartbeat();
  heartbeat();
  receive_reply("c", {.disk = 7, .match = 1, .round = newest_round});
  (void)admits("b");
  receive_reply("b", {.disk = 2, .round = newest_round, .recovering = true});
  EXPECT_FALSE(admits("b")) << "the new disk has no entries";
  receive_reply("b", {.disk = 2, .match = 1, .round = newest_round, .recovering = true});
  EXPECT_TRUE(admits("b"));
}

// Delayed replies do not prove that a majority still follows the leader. Found by seed 83 of
// ThreeStormLeaseTransfers, where delayed replies kept a deposed leader from stepping down.
TEST_F(Leader, CheckQuorumUsesSendTimeOfAcknowledgedRound) {
  const duration silence = 2 * node_.node()->timing.election_timeout_min;
  std::uint64_t round = 1;
  for (duration gone{0}; gone < 2 * silence; gone += node_.node()->timing.leader_heartbeat) {
    receive_reply("b", {.disk = 1, .match = 1, .round = round++});
    heartbeat();
  }
  EXPECT_TRUE(leads()) << "the replies arrive in time";
  for (duration gone{0}; gone < 2 * silence; gone += node_.node()->timing.leader_heartbeat) {
    receive_reply("b", {.disk = 1, .match = 1, .round = round});
    heartbeat();
  }
  (void)leads();
  heartbeat();
  EXPECT_FALSE(leads());
}

TEST_F(Leader, DelaysAsyncEntriesButSendsQuorumEntriesAtOnce) {
  using namespace std::chrono_literals;
  using testing::ElementsAre;
  using testing::IsEmpty;
  constexpr auto async = message::Acknowledge::ASYNC;
  receive_reply("b", {.disk = 1, .match = 1});
  receive_reply("c", {.disk = 1, .match = 1});
  const auto session = open_session();
  ASSERT_FALSE(session.is_none());
  submit(session, 1, async);
  submit(session, 2, async);
  EXPECT_THAT(entries_sent("b"), IsEmpty());
  node_.advance(4ms);
  EXPECT_THAT(entries_sent("b"), ElementsAre(2u)) << "the rest of a burst";
  node_.advance(2ms);
  submit(session, 3, async);
  EXPECT_THAT(entries_sent("b"), ElementsAre(1u)) << "a single entry is not delayed";
  submit(session, 4, async);
  EXPECT_THAT(entries_sent("b"), IsEmpty());
  submit(session, 5, message::Acknowledge::QUORUM);
  EXPECT_THAT(entries_sent("b"), ElementsAre(2u)) << "a quorum entry flushes the delayed entries";
  submit(session, 6, async);
  EXPECT_THAT(entries_sent("b"), ElementsAre(1u)) << "a client waits";
  for (const auto& follower : {"b", "c"}) receive_reply(follower, {.disk = 1, .match = 8});
  submit(session, 7, async);
  node_.advance(2ms);
  submit(session, 8, async);
  EXPECT_THAT(entries_sent("b"), ElementsAre(2u)) << "a later batch flushes like the timer";
}

TEST_F(Leader, DropsARetryThatIsPinnedToAnotherEpoch) {
  receive_reply("b", {.disk = 1, .match = 1});
  receive_reply("c", {.disk = 1, .match = 1});
  const auto session = open_session();
  submit<AppendOnce>(session, 1, message::Acknowledge::QUORUM, "x", {99});
  EXPECT_THAT(entries_sent("b"), testing::IsEmpty());
  submit(session, 1, message::Acknowledge::QUORUM);
  EXPECT_THAT(entries_sent("b"), testing::ElementsAre(1u));
}

TEST(RejectedRequests, KnowWhichRejectionsTheyMayHaveForgotten) {
  rejected_requests table{2};
  for (std::uint64_t session = 1; session <= 5; ++session) table.add({session}, {7}, {});
  EXPECT_TRUE(table.may_have_forgotten({1}, {8})) << "the session itself is forgotten";
  EXPECT_TRUE(table.may_have_forgotten({3}, {7}));
  EXPECT_FALSE(table.may_have_forgotten({3}, {8}));
  EXPECT_FALSE(table.may_have_forgotten({4}, {7}));
}

TEST_F(Leader, BatchesRequestsUntilInFlightEntriesCommit) {
  using namespace std::chrono_literals;
  using testing::ElementsAre;
  using testing::IsEmpty;
  constexpr auto quorum = message::Acknowledge::QUORUM;
  receive_reply("b", {.disk = 1, .match = 1});
  receive_reply("c", {.disk = 1, .match = 1});
  const auto session = open_session();
  ASSERT_FALSE(session.is_none());
  submit(session, 1, quorum);
  EXPECT_THAT(entries_sent("b"), ElementsAre(1u)) << "no entry is in flight";
  submit(session, 2, quorum);
  submit(session, 3, quorum);
  EXPECT_THAT(entries_sent("b"), IsEmpty());
  receive_reply("c", {.disk = 1, .match = 3});
  EXPECT_THAT(entries_sent("c"), ElementsAre(1u)) << "both requests share one entry";
  submit(session, 4, quorum);
  node_.advance(5ms);
  submit(session, 5, quorum);
  EXPECT_THAT(entries_sent("c"), IsEmpty()) << "only a long link ends the wait";
  receive_reply("c", {.disk = 1, .match = 4});
  EXPECT_THAT(entries_sent("c"), ElementsAre(1u));
  EXPECT_EQ(store_->log->last_index().value, 5u);
}

// Reads wait for a heartbeat round, so heartbeats must overtake a multi-megabyte entry. A second,
// ordered heartbeat detects whether the entry was lost.
TEST_F(Leader, HeartbeatsForReadsOvertakeLargeEntry) {
  using testing::Contains;
  using testing::ElementsAre;
  using testing::Pair;
  constexpr auto quorum = message::Acknowledge::QUORUM;
  receive_reply("b", {.disk = 1, .match = 1});
  receive_reply("c", {.disk = 1, .match = 1});
  const auto session = open_session();
  submit<AppendOnce>(session, 1, quorum, std::string(2u << 20, 'x'));
  const auto large = store_->log->last_index().value;
  (void)heartbeats_sent("b");
  submit<Read>(session, 2, quorum, "y");
  EXPECT_THAT(heartbeats_sent("b"), ElementsAre(Pair(large - 1, true)));
  heartbeat();
  const auto heartbeats = heartbeats_sent("b");
  EXPECT_THAT(heartbeats, Contains(Pair(large - 1, true)));
  EXPECT_THAT(heartbeats, Contains(Pair(large, false)));
  receive_reply("b", {.disk = 1, .match = large});
  submit<Read>(session, 3, quorum, "y");
  EXPECT_THAT(heartbeats_sent("b"), ElementsAre(Pair(large, false)));
}

/// Node b is a witness, and every in-flight entry counts as large.
class LeaderWithWitness : public Leader {
 protected:
  LeaderWithWitness()
      : Leader(append_service(), [](raft::group& replica_group) {
          auto views = std::make_shared<view_cell>();
          views->publish({.nodes = {{node_id_of("a"), "a"},
                                    {.id = node_id_of("b"), .name = "b", .is_witness = true},
                                    {node_id_of("c"), "c"}}});
          replica_group.views = std::move(views);
          replica_group.limits.append_bytes = 1;
        }) {}
};

// The witness flag must be right in every heartbeat, because a replica that receives the flag
// permanently discards its records.
TEST_F(LeaderWithWitness, OvertakingHeartbeatsCarryCorrectWitnessFlag) {
  receive_reply("b", {.disk = 1, .match = 1});
  receive_reply("c", {.disk = 1, .match = 1});
  const auto session = open_session();
  ASSERT_FALSE(session.is_none());
  submit(session, 1, message::Acknowledge::QUORUM);
  node_.network().sent.clear();
  heartbeat();
  std::map<node_id, bool> reported;
  for (const auto& [to, f] : node_.network().sent) {
    if (f.type() != capnp::typeId<message::AppendRequest>() || !f.head().may_overtake) continue;
    opened_frame opened{f};
    reported[to] = opened.body<message::AppendRequest>().getWitness();
  }
  EXPECT_EQ(reported, (std::map<node_id, bool>{{node_id_of("b"), true}, {node_id_of("c"), false}}));
}

// The state was restored from a fuzzy snapshot, which may contain some effects of entries that are
// not applied yet.
TEST_F(Leader, ServesLocalReadOnlyOnceStateIsConsistent) {
  store_->consistent_index = store_->log->last_index();
  ASSERT_LT(store_->applied, store_->consistent_index);
  node_.network().sent.clear();
  caf::anon_send(role_, make_frame<message::SubmitBatch>({0, client_, replica_key_, {}},
                                                         [](message::SubmitBatch::Builder b) {
                                                           b.setReads(message::ReadMode::LOCAL);
                                                           b.initRequests(1)[0].setSequence(1);
                                                         }));
  node_.run();
  const auto answered = [&] {
    return std::ranges::any_of(node_.network().sent, [](const auto& sent) {
      return sent.second.type() == capnp::typeId<message::ReplyBatch>();
    });
  };
  EXPECT_FALSE(answered());
  std::uint64_t round = 0;  // The newest heartbeat round.
  for (const auto& [to, f] : node_.network().sent) {
    if (f.type() != capnp::typeId<message::AppendRequest>()) continue;
    opened_frame opened{f};
    round = std::max(round, opened.body<message::AppendRequest>().getRound());
  }
  receive_reply("b", {.disk = 1, .match = store_->consistent_index.value, .round = round});
  EXPECT_TRUE(answered());
}

service failing_periodic_task() {
  service s{"lists"};
  s.every(std::chrono::milliseconds{10}, [](records<Register>& all) {
    all["x"].edit().setValue(1);
    throw rejected{"not today"};
  });
  return s;
}

class LeaderWithFailingPeriodicTask : public Leader {
 protected:
  LeaderWithFailingPeriodicTask() : Leader(failing_periodic_task()) {}
};

TEST_F(LeaderWithFailingPeriodicTask, LogsErrorOnceAndKeepsLeading) {
  const auto last = store_->log->last_index();
  node_.advance(std::chrono::milliseconds{35});
  const auto errors = node_.log().matching(severity::error);
  ASSERT_EQ(errors.size(), 1u) << "three identical failures are logged once";
  EXPECT_NE(errors[0].message.find("not today"), std::string::npos) << errors[0].message;
  EXPECT_EQ(store_->log->last_index(), last);
  EXPECT_TRUE(leads());
}

}  // namespace
}  // namespace understudy::test
