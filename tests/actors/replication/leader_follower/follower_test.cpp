// Tests a single follower actor on a manual node. Each test injects frames and checks the content
// and timing of the replies.
#include "actors/replication/leader_follower/follower.hpp"
#include "runtime/core/coverage.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"
#include "runtime/storage/snapshot/snapshot_format.hpp"
#include "tests/actors/replication/leader_follower/fake_log.hpp"
#include "tests/actors/replication/leader_follower/role_fixture.hpp"

#include <capnp/any.h>
#include <gtest/gtest.h>

#include "messages/leader_follower.capnp.h"
#include "messages/request.capnp.h"

namespace understudy::test {

using namespace raft;
namespace {

/// A log whose entries and votes become durable only when the test calls make_durable().
class slow_log final : public fake_log {
 public:
  void attach(caf::actor, callbacks calls) override { calls_ = std::move(calls); }
  log_index durable_index() const override { return durable_; }
  bool is_idle() const override { return !hangs; }
  void store_vote(understudy::vote v, std::function<void()> then) override {
    fake_log::store_vote(v, [] {});
    then_ = std::move(then);
  }
  void make_durable() {
    durable_ = last_index();
    if (calls_.on_durable) calls_.on_durable(durable_);
    if (auto then = std::exchange(then_, nullptr)) then();
  }
  bool hangs = false;

 private:
  callbacks calls_;
  log_index durable_;
  std::function<void()> then_;
};

class Follower : public testing::Test {
 protected:
  explicit Follower(const acknowledge_policy& acknowledge = {}, const recovery_state& own = {}) {
    auto log = std::make_unique<slow_log>();
    log_ = log.get();
    auto store = store_with(std::move(log));
    store->recovery = own;
    std::shared_ptr<disk> disk = sim::make_disk_port(access_);
    for (const auto* directory : {"lists", "lists/snapshots"})
      if (!disk->make_directory(directory)) throw std::runtime_error{"no directory"};
    store->snapshots = std::make_unique<snapshot_manager>(
        node_.node()->ports, acquire_directory(disk, "lists/snapshots"),
        std::vector<snapshot_info>{});
    role_ = node_.system().spawn<follower_actor>(
        make_role_args(node_, std::move(store), {}, acknowledge), follower);
    node_.run();
  }
  ~Follower() override {
    caf::anon_send_exit(role_, caf::exit_reason::kill);
    node_.run();
  }

  /// Sends an AppendRequest: a heartbeat, or one new entry if `with_entry` is true. The entry has
  /// the epoch `entry_epoch`, which defaults to the leader's epoch.
  void append(const std::string& leader, epoch now, std::uint64_t round, bool with_entry,
              std::optional<epoch> entry_epoch = {}) {
    const auto previous = log_->last_index();
    const auto previous_epoch = log_->last_epoch();
    const auto bytes = encode_entry(previous.next(), entry_epoch.value_or(now), {}).bytes;
    caf::anon_send(role_, make_frame<message::AppendRequest>(
                              {0, {node_id_of(leader), replica_key_}, replica_key_, now},
                              [&](message::AppendRequest::Builder request) {
                                request.setPreviousIndex(previous.value);
                                request.setPreviousEpoch(previous_epoch.value);
                                request.setRound(round);
                                if (!with_entry) return;
                                const auto* data = reinterpret_cast<const kj::byte*>(bytes->data());
                                request.initEntries(1).set(0, {data, bytes->size()});
                              }));
    node_.run();
  }
  /// Returns the heartbeat rounds of the replies sent to `leader` since the previous call.
  std::vector<std::uint64_t> confirmed_rounds(const std::string& leader) {
    std::vector<std::uint64_t> rounds;
    for (auto& [to, f] : std::exchange(node_.network().sent, {})) {
      if (to != node_id_of(leader) || f.type() != capnp::typeId<message::AppendReply>()) continue;
      opened_frame opened{f};
      rounds.push_back(opened.body<message::AppendReply>().getRound());
    }
    return rounds;
  }

  /// Sends a snapshot chunk. An empty chunk queries the follower's current offset.
  void send_chunk(const std::string& leader, epoch now, const snapshot_id& id,
                  const std::string& whole, std::uint64_t offset, std::string_view bytes) {
    caf::anon_send(
        role_,
        make_frame<message::SnapshotChunk>(
            {0, {node_id_of(leader), replica_key_}, replica_key_, now},
            [&](message::SnapshotChunk::Builder chunk) {
              chunk.setIndex(id.index.value);
              chunk.setEntryEpoch(id.epoch.value);
              chunk.setSalt(id.salt);
              chunk.setTotalBytes(whole.size());
              chunk.setOffset(offset);
              chunk.setBytes({reinterpret_cast<const kj::byte*>(bytes.data()), bytes.size()});
              chunk.setChecksum(chunk_checksum(id, offset, bytes));
            }));
    node_.run();
  }
  void run_work_items() {
    while (node_.executor().pending_count() > 0) {
      node_.executor().run_one();
      node_.run();
    }
  }
  struct chunk_reply {
    std::uint64_t offset = 0;
    bool finished = false;
    friend bool operator==(const chunk_reply&, const chunk_reply&) = default;
  };
  std::vector<chunk_reply> chunk_replies() {
    std::vector<chunk_reply> replies;
    for (auto& [to, f] : std::exchange(node_.network().sent, {})) {
      if (f.type() != capnp::typeId<message::SnapshotReply>()) continue;
      opened_frame opened{f};
      auto reply = opened.body<message::SnapshotReply>();
      replies.push_back({reply.getOffset(), reply.getFinished()});
    }
    return replies;
  }

  void request_vote(const std::string& candidate, epoch now, bool transfer = false) {
    caf::anon_send(
        role_, make_frame<message::VoteRequest>(
                   {0, {node_id_of(candidate), replica_key_}, replica_key_, now},
                   [&](message::VoteRequest::Builder request) { request.setTransfer(transfer); }));
    node_.run();
  }
  /// Returns true if the follower granted `candidate` a vote since the previous call.
  bool granted(const std::string& candidate) {
    bool yes = false;
    for (auto& [to, f] : std::exchange(node_.network().sent, {})) {
      if (to != node_id_of(candidate) || f.type() != capnp::typeId<message::VoteReply>()) continue;
      opened_frame opened{f};
      yes = yes || opened.body<message::VoteReply>().getGranted();
    }
    return yes;
  }

  sim::disk_image image_{sim::random_stream{1}};
  std::shared_ptr<sim::disk_access> access_ = std::make_shared<sim::disk_access>(image_);
  manual_node node_;
  const actor_key replica_key_ = test_replica_key();
  slow_log* log_ = nullptr;
  caf::actor role_;
};

// Leader b reaches round 7 in epoch 1. Leader c then restarts the round numbers in epoch 2 (Raft
// thesis, 6.4).
TEST_F(Follower, ConfirmsOnlyRoundsSentByCurrentLeader) {
  append("b", {1}, 7, false);
  EXPECT_EQ(confirmed_rounds("b"), std::vector<std::uint64_t>{7});
  append("c", {2}, 1, true);
  EXPECT_TRUE(confirmed_rounds("c").empty()) << "the entry is not durable yet";
  log_->make_durable();
  EXPECT_EQ(confirmed_rounds("c"), std::vector<std::uint64_t>{1});
}

// Each pointer is in bounds, so only the schema reveals that a list holds a struct.
TEST_F(Follower, IgnoresAnAppendThatIsOnlyPartlyReadable) {
  const auto damage = [](capnp::AnyStruct::Builder fields) {
    auto pointers = fields.getPointerSection();
    pointers[pointers.size() - 1].initAs<message::VoteRequest>();
  };
  const auto send = [this](auto fill) {
    const envelope head{0, {node_id_of("b"), replica_key_}, replica_key_, {5}};
    const auto sent = make_frame<message::AppendRequest>(head, fill);
    if (frame received; frame::decode(sent.payload(), {}, received) == frame_error::none)
      post(role_, received);
    node_.run();
    return log_->vote().epoch;
  };
  EXPECT_EQ(send(damage), epoch{}) << "the list of voters";

  capnp::MallocMessageBuilder builder;
  auto entry = builder.initRoot<message::LogEntry>();
  entry.setIndex(1);
  entry.setEpoch(5);
  const auto with_entry = [&](message::AppendRequest::Builder request) {
    request.initEntries(1).set(0, capnp::messageToFlatArray(builder).asBytes());
  };
  damage(kj::cp(entry));
  EXPECT_EQ(send(with_entry), epoch{}) << "the marks in the nested entry";
  EXPECT_EQ(log_->last_index(), log_index{});

  entry.initDurableMarks(0);
  EXPECT_EQ(send(with_entry), epoch{5});
  EXPECT_EQ(log_->last_index(), log_index{1});
}

// If a vote were sent before being durable, the follower could vote twice after a crash (Raft
// thesis, 3.8).
TEST_F(Follower, GrantsVoteOnlyOnceDurable) {
  request_vote("b", {5});
  EXPECT_FALSE(granted("b"));
  log_->make_durable();
  EXPECT_TRUE(granted("b"));
  request_vote("c", {5});
  log_->make_durable();
  EXPECT_FALSE(granted("c"));
}

// Node b reached round 7 in epoch 1 and now leads epoch 3. A delayed request from epoch 1 must not
// confirm a round of epoch 3 (Raft thesis, 6.4). Found by seed 46 of the determinism test.
TEST_F(Follower, DoesNotConfirmRoundOfPastEpoch) {
  append("b", {3}, 1, false);
  EXPECT_EQ(confirmed_rounds("b"), std::vector<std::uint64_t>{1});
  append("b", {1}, 7, false);
  EXPECT_EQ(confirmed_rounds("b"), std::vector<std::uint64_t>{0});
}

// While the last snapshot chunk is being written, a new leader sends the same entries from its log.
// The follower must keep its state and its log.
TEST_F(Follower, DiscardsSnapshotOvertakenByEntries) {
  const snapshot_id id{{2}, {1}, 7};
  std::string whole;
  encode_snapshot_header(id, whole);
  const auto end = begin_block(whole);
  encode_footer({{2}, 0}, whole);
  end_block(id, snapshot_block_kind::end, whole, end, end);
  send_chunk("b", {1}, id, whole, 0, {});
  run_work_items();
  EXPECT_EQ(chunk_replies(), (std::vector<chunk_reply>{{0, false}}));
  send_chunk("b", {1}, id, whole, 0, whole);
  EXPECT_EQ(node_.executor().pending_count(), 1u);
  for (int entries = 0; entries < 3; ++entries) append("c", {2}, 1, true, epoch{1});
  coverage_counts reached;
  const coverage_scope counting{reached};
  run_work_items();
  EXPECT_EQ(reached.count(coverage_point::snapshot_obsolete), 1u);
  EXPECT_EQ(chunk_replies(), (std::vector<chunk_reply>{{whole.size(), true}}));
  EXPECT_EQ(log_->last_index(), log_index{3});
}

// The follower cannot finish its role change, because its disk hangs. WatchLeader requests must
// still reach the role supervisor, so that watchers learn of the next leader.
TEST_F(Follower, SupervisorReceivesItsMessagesWhileRoleEnds) {
  auto watched = std::make_shared<int>(0);
  auto replica = node_.system().spawn(
      [](caf::event_based_actor*, const std::shared_ptr<int>& count) -> caf::behavior {
        return {[count](const frame& f) {
          *count += f.type() == capnp::typeId<message::WatchLeader>();
        }};
      },
      watched);
  auto& directory = *node_.node()->registry;
  directory.add(replica_key_, replica);
  directory.redirect(replica_key_, role_);
  append("b", {1}, 1, false);
  log_->hangs = true;
  const address from{node_id_of("b"), replica_key_};
  caf::anon_send(role_, make_frame<message::TimeoutNow>({0, from, replica_key_, {1}}, [](auto) {}));
  node_.run();
  EXPECT_TRUE(directory.deliver(make_frame<message::WatchLeader>(
      {0, {node_.node()->id, {}}, replica_key_, {}}, [](auto) {})));
  node_.run();
  EXPECT_EQ(*watched, 1);
  caf::anon_send_exit(replica, caf::exit_reason::kill);
  node_.run();
}

class RolledBackFollower : public Follower {
 protected:
  RolledBackFollower()
      : Follower({}, {.kind = recovery_kind::recovering,
                      .disk_id = 7,
                      .initial_members = {},
                      .rolled_back = true}) {}
};

// After a disk rollback, the follower voted for c in the epoch that b won. Admission must keep that
// vote.
TEST_F(RolledBackFollower, KeepsExistingVoteWhenAdmitted) {
  log_->store_vote({{3}, node_id_of("c")}, [] {});
  append("b", {3}, 1, false);
  const address from{node_id_of("b"), replica_key_};
  caf::anon_send(role_, make_frame<message::Admitted>(
                            {0, from, replica_key_, {3}},
                            [](message::Admitted::Builder admitted) { admitted.setDiskId(7); }));
  node_.run();
  EXPECT_EQ(log_->vote().candidate, node_id_of("c"));
}

class LeaseFollower : public Follower {
 protected:
  LeaseFollower() : Follower({.read_lease = true}) {}
};

// The leader may serve reads without a heartbeat round until the lease grant expires (Raft thesis,
// 6.4.1).
TEST_F(LeaseFollower, GrantsNoVoteUntilLeaseGrantExpires) {
  const duration promise = node_.node()->timing.election_timeout_min;
  append("b", {1}, 1, false);
  node_.advance(promise - std::chrono::milliseconds{1});
  request_vote("c", {2});
  log_->make_durable();
  EXPECT_FALSE(granted("c"));
  EXPECT_EQ(log_->vote().epoch, epoch{1}) << "the request must not advance the epoch";
}

// A TimeoutNow from b's epoch 1 arrives when c leads epoch 2. Voters ignore their lease grants for
// a transfer election, so obeying the stale message would break c's lease.
TEST_F(LeaseFollower, IgnoresTimeoutNowFromFormerLeader) {
  const auto send_timeout_now = [this](const std::string& leader, epoch when) {
    caf::anon_send(role_,
                   make_frame<message::TimeoutNow>(
                       {0, {node_id_of(leader), replica_key_}, replica_key_, when}, [](auto) {}));
    node_.run();
  };
  const auto follows = [this] {
    node_.network().sent.clear();
    request_vote("b", {1});
    return !node_.network().sent.empty();
  };
  append("b", {1}, 1, false);
  append("c", {2}, 1, false);
  send_timeout_now("b", {1});
  EXPECT_TRUE(follows());
  send_timeout_now("c", {2});
  EXPECT_FALSE(follows());
}

TEST_F(LeaseFollower, VotesImmediatelyForTransferTarget) {
  append("b", {1}, 1, false);
  request_vote("c", {2}, true);
  log_->make_durable();
  EXPECT_TRUE(granted("c"));
}

}  // namespace
}  // namespace understudy::test
