// A leader alone, told by frames what its followers answer: whom it counts.
#include "actors/leader_follower/leader.hpp"
#include "tests/leader_follower/append_service.hpp"
#include "tests/leader_follower/fake_log.hpp"
#include "tests/leader_follower/role_fixture.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <map>

#include "messages/leader_follower.capnp.h"
#include "messages/request.capnp.h"

namespace understudy::test {
namespace {

/// Keeps the entries in memory, to be sent.
class kept_log final : public fake_log {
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
      service what = append_service(),
      const std::function<void(understudy::group&)>& change = [](understudy::group&) {}) {
    auto log = std::make_unique<kept_log>();
    log->store_vote({{1}, at_.node()->id}, [] {});
    auto store = store_with(std::move(log));
    store_ = store.get();
    auto start = start_alone(at_, std::move(store), {}, {}, std::move(what));
    auto of = std::make_shared<understudy::group>(*start.group);
    change(*of);
    start.group = std::move(of);
    role_ = at_.system().spawn<leader_actor>(std::move(start), leader);
    at_.run();
  }
  ~Leader() override {
    caf::anon_send_exit(role_, caf::exit_reason::kill);
    at_.run();
  }

  struct answer {
    std::uint64_t disk;
    std::uint64_t match = 0;
    std::uint64_t round = 0;
    bool recovering = false;
  };
  void hears(const std::string& follower, const answer& told) {
    caf::anon_send(role_, make_frame<message::AppendReply>(
                              {0, {node_id_of(follower), replica_key_}, replica_key_, {1}},
                              [&](message::AppendReply::Builder reply) {
                                reply.setMatch(told.match);
                                reply.setRound(told.round);
                                reply.setDiskId(told.disk);
                                reply.setRecovering(told.recovering);
                                reply.setRequestsAdmission(told.recovering);
                              }));
    at_.run();
  }
  bool admits(const std::string& follower) {
    return std::ranges::any_of(std::exchange(at_.network().sent, {}), [&](const auto& sent) {
      return sent.first == node_id_of(follower) &&
             sent.second.type() == capnp::typeId<message::Admitted>();
    });
  }
  /// Whether it has sent signs of life since the last call.
  bool leads() {
    return std::ranges::any_of(std::exchange(at_.network().sent, {}), [](const auto& sent) {
      return sent.second.type() == capnp::typeId<message::AppendRequest>();
    });
  }
  session_id open_session() {
    caf::anon_send(role_, make_frame<message::OpenSession>({0, client_, replica_key_, {}},
                                                           [](auto open) { open.setNonce(1); }));
    at_.run();
    for (const auto& follower : {"b", "c"})
      hears(follower, {.disk = 1, .match = store_->log->last_index().value});
    for (const auto& [to, f] : std::exchange(at_.network().sent, {}))
      if (f.type() == capnp::typeId<message::SessionOpened>())
        return {opened_frame{f}.body<message::SessionOpened>().getSession()};
    return {};
  }
  template <class Body>
  void submit(session_id session, std::uint64_t sequence, message::Acknowledge when,
              const std::string& key) {
    caf::anon_send(role_, make_frame<message::SubmitBatch>(
                              {0, client_, replica_key_, {}}, [&](message::SubmitBatch::Builder b) {
                                b.setSession(session.value);
                                b.setFirstPending(1);
                                b.setAcknowledge(when);
                                auto request = b.initRequests(1)[0];
                                request.setSequence(sequence);
                                request.setType(capnp::typeId<Body>());
                                request.getBody().initAs<Body>().setKey(key);
                              }));
    at_.run();
  }
  void submit(session_id session, std::uint64_t sequence, message::Acknowledge when) {
    submit<AppendOnce>(session, sequence, when, "x");
  }
  /// The entries that a follower was sent since the last call, of each request.
  std::vector<unsigned> entries_sent(const std::string& follower) {
    std::vector<unsigned> sizes;
    for (const auto& [to, f] : std::exchange(at_.network().sent, {})) {
      if (to != node_id_of(follower) || f.type() != capnp::typeId<message::AppendRequest>())
        continue;
      opened_frame opened{f};
      const auto entries = opened.body<message::AppendRequest>().getEntries().size();
      if (entries > 0) sizes.push_back(entries);
    }
    return sizes;
  }
  /// Of beats to a follower since the last call: the entry before, and whether they overtake.
  std::vector<std::pair<std::uint64_t, bool>> heartbeats_sent(const std::string& follower) {
    std::vector<std::pair<std::uint64_t, bool>> heartbeats;
    for (const auto& [to, f] : std::exchange(at_.network().sent, {})) {
      if (to != node_id_of(follower) || f.type() != capnp::typeId<message::AppendRequest>())
        continue;
      opened_frame opened{f};
      const auto request = opened.body<message::AppendRequest>();
      if (request.getEntries().size() == 0)
        heartbeats.emplace_back(request.getPreviousIndex(), f.head().may_overtake);
    }
    return heartbeats;
  }
  /// The leader's next sign of life; all that were sent carry rounds up to `newest_round`.
  void heartbeat() { at_.advance(at_.node()->timing.leader_heartbeat); }

  static constexpr std::uint64_t newest_round = 3;
  manual_node at_;
  replica_store* store_ = nullptr;
  const actor_key replica_key_ = lone_replica_key();
  const address client_{node_id_of("c"), actor_key_of("client")};
  caf::actor role_;
};

// What a node said before it lost its disk arrives after its first answer from the new one, and
// promises an entry that is no more: it is not admitted for that.
TEST_F(Leader, AdmitsNobodyForWhatALostDiskHad) {
  hears("b", {.disk = 1});
  hears("c", {.disk = 7, .match = 1, .round = 1});
  ASSERT_EQ(store_->commit, log_index{1});
  hears("b", {.disk = 2, .recovering = true});
  hears("b", {.disk = 1, .match = 1});
  heartbeat();
  heartbeat();
  hears("c", {.disk = 7, .match = 1, .round = newest_round});
  (void)admits("b");
  hears("b", {.disk = 2, .round = newest_round, .recovering = true});
  EXPECT_FALSE(admits("b")) << "it has nothing";
  hears("b", {.disk = 2, .match = 1, .round = newest_round, .recovering = true});
  EXPECT_TRUE(admits("b"));
}

// Answers that were on their way for long are no sign that a majority follows now. Found by seed 83
// of ThreeStormLeaseTransfers: a leader that was replaced stayed for as long as they came.
TEST_F(Leader, CountsAnAnswerByWhenItsQuestionWasSent) {
  const duration silence = 2 * at_.node()->timing.election_timeout_min;
  std::uint64_t round = 1;
  for (duration gone{0}; gone < 2 * silence; gone += at_.node()->timing.leader_heartbeat) {
    hears("b", {.disk = 1, .match = 1, .round = round++});
    heartbeat();
  }
  EXPECT_TRUE(leads()) << "they come in time";
  for (duration gone{0}; gone < 2 * silence; gone += at_.node()->timing.leader_heartbeat) {
    hears("b", {.disk = 1, .match = 1, .round = round});
    heartbeat();
  }
  (void)leads();
  heartbeat();
  EXPECT_FALSE(leads());
}

TEST_F(Leader, SendsTogetherWhatNobodyWaitsForAndAtOnceWhatAClientDoes) {
  using namespace std::chrono_literals;
  using testing::ElementsAre;
  using testing::IsEmpty;
  constexpr auto async = message::Acknowledge::ASYNC;
  hears("b", {.disk = 1, .match = 1});
  hears("c", {.disk = 1, .match = 1});
  const auto session = open_session();
  ASSERT_FALSE(session.is_none());
  submit(session, 1, async);
  submit(session, 2, async);
  EXPECT_THAT(entries_sent("b"), IsEmpty());
  at_.advance(4ms);
  EXPECT_THAT(entries_sent("b"), ElementsAre(2u)) << "the rest of a burst";
  at_.advance(2ms);
  submit(session, 3, async);
  EXPECT_THAT(entries_sent("b"), ElementsAre(1u)) << "a single one waits for nothing";
  submit(session, 4, async);
  EXPECT_THAT(entries_sent("b"), IsEmpty());
  submit(session, 5, message::Acknowledge::QUORUM);
  EXPECT_THAT(entries_sent("b"), ElementsAre(2u)) << "takes along what goes before it";
  submit(session, 6, async);
  EXPECT_THAT(entries_sent("b"), ElementsAre(1u)) << "a client waits";
  for (const auto& follower : {"b", "c"}) hears(follower, {.disk = 1, .match = 8});
  submit(session, 7, async);
  at_.advance(2ms);
  submit(session, 8, async);
  EXPECT_THAT(entries_sent("b"), ElementsAre(2u)) << "a later turn is as good as a timer";
}

TEST_F(Leader, GathersWhatComesUntilWhatIsOnItsWayIsCommitted) {
  using namespace std::chrono_literals;
  using testing::ElementsAre;
  using testing::IsEmpty;
  constexpr auto quorum = message::Acknowledge::QUORUM;
  hears("b", {.disk = 1, .match = 1});
  hears("c", {.disk = 1, .match = 1});
  const auto session = open_session();
  ASSERT_FALSE(session.is_none());
  submit(session, 1, quorum);
  EXPECT_THAT(entries_sent("b"), ElementsAre(1u)) << "nothing is on its way";
  submit(session, 2, quorum);
  submit(session, 3, quorum);
  EXPECT_THAT(entries_sent("b"), IsEmpty());
  hears("c", {.disk = 1, .match = 3});
  EXPECT_THAT(entries_sent("c"), ElementsAre(1u)) << "both in one";
  submit(session, 4, quorum);
  at_.advance(1ms);
  EXPECT_THAT(entries_sent("c"), IsEmpty());
  at_.advance(1ms);
  EXPECT_THAT(entries_sent("c"), ElementsAre(1u)) << "nobody has answered for long";
  submit(session, 5, quorum);
  EXPECT_THAT(entries_sent("c"), IsEmpty());
  hears("c", {.disk = 1, .match = 4});
  EXPECT_THAT(entries_sent("c"), IsEmpty()) << "one of the two is on its way still";
  hears("c", {.disk = 1, .match = 5});
  EXPECT_THAT(entries_sent("c"), ElementsAre(1u));
  EXPECT_EQ(store_->log->last_index().value, 6u);
}

// Reads wait for a round of beats, and not until a value of megabytes is through. A beat behind it
// tells whether it was lost.
TEST_F(Leader, ConfirmsReadsPastALargeEntry) {
  using testing::Contains;
  using testing::ElementsAre;
  using testing::Pair;
  constexpr auto quorum = message::Acknowledge::QUORUM;
  hears("b", {.disk = 1, .match = 1});
  hears("c", {.disk = 1, .match = 1});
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
  hears("b", {.disk = 1, .match = large});
  submit<Read>(session, 3, quorum, "y");
  EXPECT_THAT(heartbeats_sent("b"), ElementsAre(Pair(large, false)));
}

/// b is a witness, and any entry that is on its way counts as a large one.
class LeaderOfAWitness : public Leader {
 protected:
  LeaderOfAWitness()
      : Leader(append_service(), [](understudy::group& of) {
          of.witnesses = {node_id_of("b")};
          of.limits.append_bytes = 1;
        }) {}
};

// A replica that is told that it is a witness gives up its records for good.
TEST_F(LeaderOfAWitness, TellsEachWhatItIsPastALargeEntry) {
  hears("b", {.disk = 1, .match = 1});
  hears("c", {.disk = 1, .match = 1});
  const auto session = open_session();
  ASSERT_FALSE(session.is_none());
  submit(session, 1, message::Acknowledge::QUORUM);
  at_.network().sent.clear();
  heartbeat();
  std::map<node_id, bool> told;
  for (const auto& [to, f] : at_.network().sent) {
    if (f.type() != capnp::typeId<message::AppendRequest>() || !f.head().may_overtake) continue;
    opened_frame opened{f};
    told[to] = opened.body<message::AppendRequest>().getWitness();
  }
  EXPECT_EQ(told, (std::map<node_id, bool>{{node_id_of("b"), true}, {node_id_of("c"), false}}));
}

// It was restored from a snapshot that may have seen a part of entries that are not applied yet.
TEST_F(Leader, AnswersALocalReadOnceItsStateIsExact) {
  store_->consistent_index = store_->log->last_index();
  ASSERT_LT(store_->applied, store_->consistent_index);
  at_.network().sent.clear();
  caf::anon_send(role_, make_frame<message::SubmitBatch>({0, client_, replica_key_, {}},
                                                         [](message::SubmitBatch::Builder b) {
                                                           b.setReads(message::ReadMode::LOCAL);
                                                           b.initRequests(1)[0].setSequence(1);
                                                         }));
  at_.run();
  const auto answered = [&] {
    return std::ranges::any_of(at_.network().sent, [](const auto& sent) {
      return sent.second.type() == capnp::typeId<message::ReplyBatch>();
    });
  };
  EXPECT_FALSE(answered());
  std::uint64_t round = 0;  // the newest sign of life that asks who still follows
  for (const auto& [to, f] : at_.network().sent) {
    if (f.type() != capnp::typeId<message::AppendRequest>()) continue;
    opened_frame opened{f};
    round = std::max(round, opened.body<message::AppendRequest>().getRound());
  }
  hears("b", {.disk = 1, .match = store_->consistent_index.value, .round = round});
  EXPECT_TRUE(answered());
}

service failing_periodic_task() {
  service s{"lists"};
  s.every(std::chrono::milliseconds{10}, [](records<Register>& all) {
    all["x"].edit().setValue(1);
    throw std::runtime_error{"not today"};
  });
  return s;
}

class LeaderWithFailingPeriodicTask : public Leader {
 protected:
  LeaderWithFailingPeriodicTask() : Leader(failing_periodic_task()) {}
};

TEST_F(LeaderWithFailingPeriodicTask, SaysSoOnceAndLeadsOn) {
  const auto last = store_->log->last_index();
  at_.advance(std::chrono::milliseconds{35});
  const auto said = at_.log().matching(severity::error);
  ASSERT_EQ(said.size(), 1u) << "of three times for the same reason";
  EXPECT_NE(said[0].message.find("not today"), std::string::npos) << said[0].message;
  EXPECT_EQ(store_->log->last_index(), last);
  EXPECT_TRUE(leads());
}

}  // namespace
}  // namespace understudy::test
