// Unit tests for batches whose changes exceed one log entry or whose replies exceed one message.
#include "actors/replication/replica/requests/replies.hpp"
#include "messages/text.hpp"
#include "tests/actors/replication/leader_follower/execution_fixture.hpp"
#include "tests/actors/testkit/simulated_kv.hpp"

#include <algorithm>

namespace understudy::raft {
namespace {

class LargeBatches : public Execution {
 protected:
  /// Executes one batch of writes to key x, with sequence numbers 1 to `count`.
  pending_reply writes(session_id session, unsigned count, const batch_limits& limits) {
    const auto f = make_frame<message::SubmitBatch>({}, [&](message::SubmitBatch::Builder b) {
      b.setSession(session.value);
      b.setFirstPending(1);
      b.setAcknowledge(acknowledge_mode);
      auto requests = b.initRequests(count);
      for (unsigned i = 0; i < count; ++i) {
        requests[i].setSequence(i + 1);
        requests[i].setType(capnp::typeId<test::Write>());
        auto write = requests[i].getBody().initAs<test::Write>();
        write.setKey("x");
        write.setValue(i + 1);
      }
    });
    opened_frame opened{f};
    whole_batch slice{opened.body<message::SubmitBatch>(), requester};
    return batch->execute(slice, {1}, next(), limits, entry_sealer());
  }
  static std::vector<message::Outcome> outcomes(const pending_reply& pending) {
    std::vector<message::Outcome> all;
    for (const auto& part : pending.frames) {
      opened_frame opened{part};
      for (auto reply : opened.body<message::ReplyBatch>().getReplies())
        all.push_back(reply.getOutcome());
    }
    return all;
  }
};

TEST_F(LargeBatches, AreSplitAcrossEntries) {
  const auto session = open();
  flush_batch(true);
  replica_group.limits.entry_bytes = 100;
  const auto pending = writes(session, 5, {});
  EXPECT_GE(entries_sealed, 2);
  EXPECT_GT(store.log->last_index(), log_index{2});
  if (!batch->empty()) flush_batch(false);
  EXPECT_EQ(pending.index, store.log->last_index()) << "the replies wait for the last entry";
  EXPECT_EQ(outcomes(pending), std::vector(5, message::Outcome::DONE));
  store.commit_up_to(store.log->last_index(),
                     [&](const log_entry& e) { uncommitted->on_applied(e.index); });
  EXPECT_EQ(text(read(session, 6)), "done 5");
  EXPECT_EQ(text(write(session, 2, 2)), "done 2") << "a retry";
  EXPECT_TRUE(batch->empty());
}

TEST_F(LargeBatches, RejectRequestsBeyondAvailableSpace) {
  const auto session = open();
  flush_batch(true);
  replica_group.limits.uncommitted_bytes = 150;
  const auto results = outcomes(writes(session, 10, {.available_bytes = 150}));
  const auto done = std::ranges::count(results, message::Outcome::DONE);
  EXPECT_GE(done, 1);
  EXPECT_LT(done, 5);
  EXPECT_EQ(std::ranges::count(results, message::Outcome::REJECTED), 10 - done);
  EXPECT_EQ(text(read(session, 11)), "done " + std::to_string(done));
}

TEST_F(LargeBatches, StartNoEntryThatWouldBeCommittedTooLate) {
  const auto session = open();
  flush_batch(true);
  replica_group.limits.append_bytes = 1200;
  const auto results = outcomes(writes(session, 20, {.last_timely_index = {0}}));
  EXPECT_EQ(results.front(), message::Outcome::DONE);
  EXPECT_EQ(results.back(), message::Outcome::REJECTED);
}

TEST_F(LargeBatches, LeaveRoomForReadsAndForTheWritesOfOtherUsers) {
  const auto session = open();
  flush_batch(true);
  replica_group.limits.uncommitted_bytes = 16u << 10;
  const batch_limits full{.available_bytes = 0};
  const auto flood = outcomes(writes(session, 20, full));
  const auto done = std::to_string(std::ranges::count(flood, message::Outcome::DONE));
  EXPECT_EQ(flood.back(), message::Outcome::REJECTED);
  const auto read_x = [](test::Read::Builder request) { request.setKey("x"); };
  EXPECT_EQ(text(submit<test::Read>(session, 21, 1, read_x, full)), "done " + done);
  user = 7;
  EXPECT_EQ(text(write(session, 22, 100, 1, full)), "done 100");
  user = 0;
  EXPECT_NE(text(write(session, 23, 101, 1, full)), "done 101");
  flush_batch(true);
  EXPECT_EQ(text(write(session, 24, 102, 1, full)), "done 102") << "a commit frees the reserve";
}

TEST_F(LargeBatches, LetLargeWritesFillOnlyAQuarterOfTheBacklog) {
  const auto session = open();
  flush_batch(true);
  replica_group.limits.uncommitted_bytes = 16u << 20;
  std::uint64_t sequence = 0;
  const auto write_bytes = [&](std::size_t bytes, std::size_t backlog_bytes) {
    const auto fill = [key = std::string(bytes, 'k')](test::Write::Builder request) {
      request.setKey(key);
      request.setValue(1);
    };
    const batch_limits limits{.available_bytes = (16u << 20) - backlog_bytes};
    return outcomes(submit<test::Write>(session, ++sequence, 1, fill, limits)).at(0);
  };
  EXPECT_EQ(write_bytes(2u << 20, (4u << 20) - 1), message::Outcome::DONE);
  EXPECT_EQ(write_bytes(2u << 20, 4u << 20), message::Outcome::REJECTED);
  EXPECT_EQ(write_bytes(100u << 10, 4u << 20), message::Outcome::DONE) << "fits into the reserve";
  for (int i = 0; i < 100; ++i)  // More than the reserve holds.
    ASSERT_EQ(write_bytes(30u << 10, 15u << 20), message::Outcome::DONE);
}

TEST_F(LargeBatches, DoNotOvershootTheBacklogWhileMemoryIsScarce) {
  const auto session = open();
  flush_batch(true);
  const batch_limits scarce{.available_bytes = 32u << 10,
                            .withheld_bytes = replica_group.limits.uncommitted_bytes - (32u << 10),
                            .may_overshoot = false};
  const auto fill = [key = std::string(100u << 10, 'k')](test::Write::Builder request) {
    request.setKey(key);
    request.setValue(1);
  };
  EXPECT_EQ(outcomes(submit<test::Write>(session, 1, 1, fill, scarce)).at(0),
            message::Outcome::REJECTED);
  EXPECT_EQ(text(write(session, 2, 102, 1, scarce)), "done 102");
}

TEST_F(LargeBatches, HoldTheReadsOfALaterSliceUntilTheEarlierWritesCommit) {
  const auto session = open();
  flush_batch(true);
  const auto written = write(session, 1, 5);
  progress = last_progress;
  const auto read_y = [](test::Read::Builder request) { request.setKey("y"); };
  EXPECT_EQ(submit<test::Read>(session, 2, 1, read_y).index, written.index);
  progress = {};
  EXPECT_LT(submit<test::Read>(session, 3, 1, read_y).index, written.index) << "another batch";
}

TEST_F(LargeBatches, RejectRequestsBeyondReplySizeLimit) {
  const auto session = open();
  flush_batch(true);
  replica_group.limits.frame_bytes = 20;
  const auto results = outcomes(writes(session, 10, {}));
  EXPECT_EQ(results.front(), message::Outcome::DONE);
  EXPECT_EQ(results.back(), message::Outcome::REJECTED);
}

TEST_F(LargeBatches, RejectOversizedRequestAtomically) {
  const auto session = open();
  flush_batch(true);
  const auto rejected =
      "rejected " + std::to_string(static_cast<int>(message::Reason::UNPROCESSABLE));
  replica_group.limits.request_bytes = 20;
  EXPECT_EQ(text(write(session, 1, 5)), rejected);
  replica_group.limits = {};
  EXPECT_TRUE(batch->empty());
  EXPECT_EQ(text(read(session, 2)), "done 0");
  EXPECT_EQ(text(write(session, 1, 5)), rejected) << "the retry gets the same rejection";
}

// Cap'n Proto's traversal limit would end the handler, or the copy for the loss journal.
TEST_F(LargeBatches, RequestFromALinkCanBeReadAnyNumberOfTimes) {
  service walking{"walking"};
  walking.on<test::Erase, test::Register>(
      [](test::Erase::Reader) { return std::string{"x"}; },
      [](record<test::Register>& r, test::Erase::Reader e, test::Register::Builder) {
        for (int i = 0; i < 100'000; ++i) r.edit().setValue(e.getKey().size());
      });
  replica_group.service = std::move(walking);
  acknowledge_mode = message::Acknowledge::ASYNC;
  const auto session = open();
  flush_batch(true);
  const auto built = make_frame<message::SubmitBatch>({}, [&](message::SubmitBatch::Builder b) {
    b.setFirstPending(1);
    b.setSession(session.value);
    b.setAcknowledge(acknowledge_mode);
    auto requests = b.initRequests(1);
    requests[0].setSequence(1);
    requests[0].setType(capnp::typeId<test::Erase>());
    requests[0].getBody().initAs<test::Erase>().setKey(std::string(64u << 10, 'k').c_str());
  });
  frame over_a_link;
  ASSERT_EQ(frame::decode(built.payload(), {}, over_a_link), frame_error::none);
  opened_frame opened{over_a_link};
  whole_batch slice{opened.body<message::SubmitBatch>(), requester};
  const auto pending = batch->execute(slice, {1}, next(), {}, entry_sealer());
  EXPECT_EQ(outcomes(pending).at(0), message::Outcome::DONE);
}

/// Returns a record of `words` 8-byte words with varying content.
std::string large_record(std::size_t words) {
  std::string record(8 * words, 'r');
  for (std::size_t i = 0; i < record.size(); i += 1000) record[i] = static_cast<char>(i / 1000);
  return record;
}

TEST(LargeEntries, PreserveLargeValues) {
  entry_content content;
  for (const std::size_t words : {10u, 200'000u, 300'000u})
    content.changes.push_back({change_kind::put, std::to_string(words), large_record(words)});
  content.outcomes.push_back({.session = {1}, .sequence = {2}, .reply = large_record(40'000)});
  const auto entry = encode_entry({9}, {3}, content);
  EXPECT_LT(entry.bytes->size(), 8 * 540'010u + 1000);
  const auto read = effects_of(entry);
  EXPECT_EQ(read.outcomes.at(0).reply, content.outcomes[0].reply);
  ASSERT_EQ(read.changes.size(), content.changes.size());
  for (std::size_t i = 0; i < read.changes.size(); ++i) {
    EXPECT_EQ(read.changes[i].key, content.changes[i].key);
    EXPECT_EQ(read.changes[i].value, content.changes[i].value);
  }
}

TEST(LargeEntries, ReferenceReceivedFrameWithoutCopying) {
  entry_content content;
  content.changes.push_back({change_kind::put, "x", large_record(40'000)});
  const auto sent = encode_entry({9}, {3}, content);
  std::optional<log_entry> taken;
  {
    const auto f = make_frame<message::AppendRequest>({}, [&](auto request) {
      auto entries = request.initEntries(1);
      entries.set(0, data_of(*sent.bytes));
    });
    opened_frame opened{f};
    const auto bytes = opened.body<message::AppendRequest>().getEntries()[0];
    taken = decode_entry(bytes, f);
    ASSERT_TRUE(taken);
    EXPECT_EQ(taken->bytes->data(), text_of(bytes).data());
  }
  EXPECT_EQ(taken->index, log_index{9});
  EXPECT_EQ(*taken->bytes, *sent.bytes);
}

/// Returns the entry that a follower makes of `bytes`.
std::optional<log_entry> receive_entry(std::string_view bytes) {
  const auto f = make_frame<message::AppendRequest>(
      {}, [&](auto request) { request.initEntries(1).set(0, data_of(bytes)); });
  opened_frame opened{f};
  return decode_entry(opened.body<message::AppendRequest>().getEntries()[0], f);
}

TEST(LargeEntries, AreReadWithChecksUnlikeFlatOnes) {
  for (const std::size_t words : {10u, 40'000u}) {
    entry_content content;
    content.changes.push_back({change_kind::put, "x", large_record(words)});
    const auto sent = encode_entry({9}, {3}, content);
    const auto taken = receive_entry(*sent.bytes);
    ASSERT_TRUE(taken);
    for (const auto& each : {sent, *taken}) {
      EXPECT_EQ(each.is_flat, words == 10);
      EXPECT_EQ(effects_of(each).changes.at(0).value, content.changes[0].value);
    }
  }
}

// Only a reader with checks can follow a far pointer, even one that stays in its segment.
TEST(Entries, WithAFarPointerAreNotFlat) {
  const std::array<std::uint64_t, 4> words{
      std::uint64_t{3} << 32,  // One segment of three words.
      1 << 3 | 2,              // A far pointer to the next word,
      std::uint64_t{1} << 32,  // which points to a struct with one word:
      9};                      // the index.
  const auto taken = receive_entry({reinterpret_cast<const char*>(words.data()), sizeof words});
  ASSERT_TRUE(taken);
  EXPECT_FALSE(taken->is_flat);
  EXPECT_EQ(taken->index, log_index{9});
}

// The first reply shares the stored value, and waits until the write has replaced that value.
TEST(Replies, KeepALargeValueThatALaterWriteReplaces) {
  using namespace std::chrono_literals;
  for (const bool caches_reply : {false, true})
    for (const auto* node : {"a", "b", "c"}) {
      simulated_cluster cluster{{.nodes = 3}, kv::make_service};
      const std::string first(50'001, '1'), second(50'001, '2');
      ASSERT_EQ(run_command(cluster, node, {"SET", "k", first}), "OK");
      cluster.advance(100ms);
      const auto read = [&](message::Request::Builder out) {
        command_of({"GET", "k"}, caches_reply)(out);
        out.setAcceptsTail(true);
      };
      const auto calls = cluster.client_at(node).pipeline<kv::Reply>(
          std::vector<simulated_client::request_builder>{read, command_of({"SET", "k", second}),
                                                         read});
      cluster.advance(1s);
      EXPECT_TRUE(reply_of(calls[0]) == first);
      EXPECT_TRUE(reply_of(calls[2]) == second);
    }
}

TEST(Replies, SplitAcrossMessagesWithRedirectsInFirst) {
  std::vector<request_reply> answers;
  for (std::uint64_t i = 1; i <= 9; ++i) {
    request_reply each;
    each.sequence = {i};
    each.outcome = i % 3 == 0 ? message::Outcome::REDIRECTED : message::Outcome::DONE;
    each.body = std::string(i % 3 == 0 ? 0 : 1000, 'b');
    answers.push_back(each);
  }
  const sender to{node_id_of("a"), {5}, {1}};
  const auto encode = [&](std::size_t most) {
    return encode_replies({node_id_of("b"), {9}}, to, {1}, {{7}, {3}, {}}, answers, most);
  };
  EXPECT_EQ(encode(1u << 20).size(), 1u);
  const auto parts = encode(2500);
  ASSERT_EQ(parts.size(), 3u);
  std::vector<std::uint64_t> results;
  for (const auto& part : parts) {
    opened_frame opened{part};
    const auto batch = opened.body<message::ReplyBatch>();
    EXPECT_EQ(batch.getSession(), 7u);
    for (auto reply : batch.getReplies()) {
      results.push_back(reply.getSequence());
      if (reply.getOutcome() == message::Outcome::REDIRECTED) {
        EXPECT_EQ(&part, &parts.front());
      }
    }
  }
  std::ranges::sort(results);
  EXPECT_EQ(results, (std::vector<std::uint64_t>{1, 2, 3, 4, 5, 6, 7, 8, 9}));
}

TEST(Replies, FrameTakesOverALargeBodyWithoutACopy) {
  std::vector<request_reply> answers(3);
  answers[0].body = std::string(64u << 10, 'a');
  answers[1].body = "small";
  answers[2].body = std::string(64u << 10, 'c');
  const void* const large[] = {answers[0].body.data(), answers[2].body.data()};
  const auto frames = encode_replies({node_id_of("b"), {9}}, {node_id_of("a"), {5}, {1}}, {1}, {},
                                     std::move(answers), 1u << 20);
  ASSERT_EQ(frames.size(), 1u);
  opened_frame opened{frames.front()};
  const auto replies = opened.body<message::ReplyBatch>().getReplies();
  EXPECT_EQ(replies[0].getBody().begin(), large[0]);
  EXPECT_EQ(replies[1].getBody().size(), 5u);
  EXPECT_EQ(replies[2].getBody().begin(), large[1]);
}

}  // namespace
}  // namespace understudy::raft
