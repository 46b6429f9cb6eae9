// Unit tests of the pure quorum rules.
#include "actors/replication/leaderless/quorum_availability.hpp"
#include "actors/replication/leaderless/quorum_levels.hpp"
#include "actors/replication/leaderless/read_quorum.hpp"
#include "actors/replication/multi_writer/requests/write_quorum.hpp"
#include "actors/replication/replica/requests/replies.hpp"
#include "tests/actors/replication/leaderless/cluster_fixture.hpp"

namespace understudy::leaderless {
namespace {

using namespace std::chrono_literals;

const time_point start_time = time_point{} + 1h;
constexpr crdt::dot first_entry{{7}, 1};

/// Returns the progress of a replica with two healthy peers and no entries.
multi_writer::replication_progress healthy_progress() {
  multi_writer::replication_progress progress;
  for (const auto node : {node_id{2}, node_id{3}})
    progress.peers.push_back({.node = node,
                              .incarnation = 1,
                              .reachable = true,
                              .serving = true,
                              .counts_for_writes = true});
  return progress;
}

class ReadQuorum : public testing::Test {
 protected:
  /// Returns the number of replicas that count for `round`, given `progress_`.
  std::size_t confirmed(std::uint64_t round) {
    quorum_.update(progress_, start_time);
    return quorum_.confirmed(round);
  }

  multi_writer::replication_progress progress_ = healthy_progress();
  read_quorum quorum_;
};

TEST_F(ReadQuorum, CountsAnAnswerForEarlierRoundsButNotForLaterRounds) {
  EXPECT_EQ(confirmed(1), 1u);
  progress_.peers[0].answered_round = 2;
  EXPECT_EQ(confirmed(1), 2u);
  EXPECT_EQ(confirmed(2), 2u);
  EXPECT_EQ(confirmed(3), 1u);
}

TEST_F(ReadQuorum, CountsAnAnswerOnceTheNamedEntriesAreApplied) {
  progress_.peers[0].answered_round = 1;
  progress_.peers[0].answer.advance_to(first_entry);
  EXPECT_EQ(confirmed(1), 1u);
  EXPECT_EQ(quorum_.peers_ahead_since(start_time), 0u);
  EXPECT_EQ(quorum_.peers_ahead_since(start_time + 1ms), 1u);
  progress_.applied.advance_to(first_entry);
  progress_.peers[0].durable.advance_to({first_entry.origin, 2});
  EXPECT_EQ(confirmed(1), 2u) << "entries that the peer stored after answering do not matter";
  EXPECT_EQ(quorum_.peers_ahead_since(start_time + 1ms), 0u);
}

TEST_F(ReadQuorum, DropsThePendingAnswersOfARestartedPeer) {
  progress_.peers[0].answered_round = 1;
  progress_.peers[0].answer.advance_to(first_entry);
  EXPECT_EQ(confirmed(1), 1u);
  progress_.peers[0] = {.node = {2}, .incarnation = 2, .reachable = true, .answered_round = 2};
  EXPECT_EQ(confirmed(2), 2u);
}

class QuorumAvailability : public testing::Test {
 protected:
  void update(node_id suspected = {}) {
    availability_.update(
        progress_, [suspected](node_id node) { return node == suspected; }, start_time);
  }

  multi_writer::replication_progress progress_ = healthy_progress();
  quorum_availability availability_{400ms};
};

TEST_F(QuorumAvailability, ExpectsASuspectedReplicaDuringTheGracePeriod) {
  update();
  EXPECT_EQ(availability_.available(), 3u);
  update({3});
  EXPECT_EQ(availability_.available(), 2u);
  EXPECT_EQ(availability_.expected(start_time + 399ms), 3u);
  EXPECT_EQ(availability_.expected(start_time + 400ms), 2u);
}

TEST_F(QuorumAvailability, RejectsAWriteThatNeedsMoreReplicasThanAreServing) {
  progress_.peers[1].serving = false;
  update();
  EXPECT_FALSE(availability_.check_write(2, /*only_deletes=*/false));
  const auto rejected = availability_.check_write(3, /*only_deletes=*/false);
  ASSERT_TRUE(rejected);
  EXPECT_EQ(rejected->text, "3 of 3 replicas needed, 2 reachable");
}

TEST_F(QuorumAvailability, AllowsDeletesOnFullDisksUntilTheReserveIsExhausted) {
  for (auto& each : progress_.peers) each.disk_full = true;
  update();
  EXPECT_FALSE(availability_.check_write(1, /*only_deletes=*/false));
  EXPECT_TRUE(availability_.check_write(2, /*only_deletes=*/false));
  EXPECT_FALSE(availability_.check_write(2, /*only_deletes=*/true));
  for (auto& each : progress_.peers) each.reserve_exhausted = true;
  update();
  EXPECT_TRUE(availability_.check_write(2, /*only_deletes=*/true));
}

class QuorumLevels : public testing::Test {
 protected:
  /// Returns R and W of `batch_` for N = 5, formatted as "R=1 W=3".
  std::string levels(acknowledgement acknowledge, const read_policy& reads = {},
                     std::optional<duration> staleness = {}) {
    const multi_writer::group replica_group{.service = record_counter_service(),
                                            .assignment = {.replicas = {{1}, {2}, {3}, {4}, {5}}},
                                            .acknowledge = acknowledge,
                                            .directory = {}};
    const auto result = levels_of(batch_.asReader(), replica_group, reads, staleness);
    return "R=" + std::to_string(result.reads) + " W=" + std::to_string(result.writes);
  }

  ~QuorumLevels() noexcept override {}

  capnp::MallocMessageBuilder message_;
  message::SubmitBatch::Builder batch_ = message_.initRoot<message::SubmitBatch>();
};

TEST_F(QuorumLevels, FollowTheAcknowledgeSettingUnlessTheServiceSetsReads) {
  EXPECT_EQ(levels(acknowledgement::async), "R=1 W=1");
  EXPECT_EQ(levels(acknowledgement::quorum), "R=3 W=3");
  EXPECT_EQ(levels(acknowledgement::all), "R=3 W=5");
  EXPECT_EQ(levels(acknowledgement::async, {read_policy::kind::all}), "R=5 W=1");
  EXPECT_EQ(levels(acknowledgement::all, {read_policy::kind::local}), "R=1 W=5");
}

TEST_F(QuorumLevels, OfARequestOverrideTheService) {
  batch_.setAcknowledge(message::Acknowledge::ALL);
  EXPECT_EQ(levels(acknowledgement::async), "R=1 W=5");
  batch_.setExplicitReads(true);
  EXPECT_EQ(levels(acknowledgement::async), "R=3 W=5");
  batch_.setReads(message::ReadMode::LOCAL);
  EXPECT_EQ(levels(acknowledgement::quorum), "R=1 W=5");
}

TEST_F(QuorumLevels, NeedAReadQuorumBeyondTheStalenessBound) {
  const read_policy bounded{read_policy::kind::bounded, 50ms};
  EXPECT_EQ(levels(acknowledgement::quorum, bounded, 50ms), "R=1 W=3");
  EXPECT_EQ(levels(acknowledgement::quorum, bounded, 51ms), "R=3 W=3");
  EXPECT_EQ(levels(acknowledgement::quorum, bounded, std::nullopt), "R=3 W=3");
}

class WriteQuorum : public testing::Test {
 protected:
  /// Adds a batch with one reply and a deadline of one second.
  void hold(multi_writer::durability required, crdt::dot written, log_index read_index = {}) {
    required.deadline = start_time + 1s;
    const std::vector<request_reply> replies{{.sequence = {1}, .text = "done", .body = {}}};
    quorum_.add({.client = {9},
                 .replies = encode_replies({{1}, {1}}, {{9}, {2}, {}}, {}, {{1}, {}, {}}, replies,
                                           1u << 20),
                 .required = required,
                 .written = written,
                 .read_index = read_index});
  }
  /// Returns the text of the reply that `progress_` releases, or an empty string.
  std::string release(time_point now = start_time) {
    quorum_.release(progress_, now);
    return std::exchange(text_, {});
  }

  multi_writer::replication_progress progress_ = healthy_progress();
  std::string text_;
  message::Outcome outcome_ = message::Outcome::DONE;
  multi_writer::write_quorum quorum_{[this](node_id, const frame& replies) {
    opened_frame opened{replies};
    const auto reply = opened.body<message::ReplyBatch>().getReplies()[0];
    outcome_ = reply.getOutcome();
    text_ = outcome_ == message::Outcome::DONE ? "done" : reply.getText().cStr();
  }};
};

TEST_F(WriteQuorum, CountsTheFastestReplicasEvenWithoutTheLocalDisk) {
  hold({.level = acknowledgement::quorum}, first_entry);
  progress_.peers[0].durable.advance_to(first_entry);
  EXPECT_EQ(release(), "");
  progress_.peers[1].durable.advance_to(first_entry);
  EXPECT_EQ(release(), "done");
  EXPECT_TRUE(quorum_.empty());
}

TEST_F(WriteQuorum, NamesTheLocalDiskIfOnlyThatIsMissing) {
  hold({.level = acknowledgement::async}, first_entry);
  for (auto& each : progress_.peers) each.durable.advance_to(first_entry);
  EXPECT_EQ(release(start_time + 1s),
            "other replicas have stored the write, but the disk of the executing node has not");
}

TEST_F(WriteQuorum, ReportsAnOverdueWriteAsUnknownWithTheNumbers) {
  hold({.level = acknowledgement::all}, first_entry);
  progress_.durable.advance_to(first_entry);
  for (auto& each : progress_.peers) each.durable.advance_to(first_entry);
  progress_.peers[1].counts_for_writes = false;
  EXPECT_EQ(release(), "");
  EXPECT_EQ(release(start_time + 1s), "2 of 3 replicas have stored the write");
  EXPECT_EQ(outcome_, message::Outcome::UNKNOWN);
}

TEST_F(WriteQuorum, HoldsAQuorumReadUntilAMajorityHasStoredTheVersions) {
  hold({.reads_on_majority = true}, {}, {5});
  progress_.durable_index = {5};
  EXPECT_EQ(release(), "");
  progress_.majority_index = {5};
  EXPECT_EQ(release(), "done");
}

TEST_F(WriteQuorum, RejectsAnOverdueRead) {
  hold({.reads_on_majority = true}, {}, {5});
  EXPECT_EQ(release(start_time + 1s),
            "too few replicas have stored the data that the request read");
  EXPECT_EQ(outcome_, message::Outcome::REJECTED);
}

}  // namespace
}  // namespace understudy::leaderless
