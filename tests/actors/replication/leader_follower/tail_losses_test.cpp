// Unit tests for the loss records derived from a truncated log tail, and for classifying those
// losses after a snapshot replaces the tail.
#include "actors/replication/leader_follower/log/entry.hpp"
#include "actors/replication/leader_follower/recovery/truncation_journal.hpp"
#include "tests/support/manual_node.hpp"

#include <gtest/gtest.h>

namespace understudy::raft {
namespace {

void set_async_requests(entry_content& content,
                        const std::vector<std::pair<async_request, std::string>>& requests) {
  content.async_requests.clear();
  content.async_bodies.clear();
  for (auto [request, body] : requests) {
    request.body_begin = content.async_bodies.size();
    content.async_bodies += body;
    request.body_end = content.async_bodies.size();
    content.async_requests.push_back(request);
  }
}

entry_content two_async_and_one_quorum() {
  entry_content content;
  content.changes = {{change_kind::put, "x", "1"},
                     {change_kind::put, "y", "2"},
                     {change_kind::erased, "x", {}},
                     {change_kind::put, "z", "3"}};
  content.outcomes = {{{7}, {1}, "first"}, {{7}, {2}, "second"}, {{8}, {1}, "third"}};
  set_async_requests(content, {{{0, 0, 1, 11}, "one"}, {{1, 1, 3, 12}, "two"}});
  content.created_ms = 1234;
  content.leader = node_id_of("a");
  return content;
}

TEST(TailLosses, ListAsyncRequestsAndRestOfEntry) {
  test::manual_node b{"b"};
  const auto entry = encode_entry({9}, {3}, two_async_and_one_quorum());
  const auto losses = losses_of(entry, "lists", {3, 8}, *b.node(), "why not");
  ASSERT_EQ(losses.size(), 3u);
  EXPECT_EQ(losses[0].key, (loss_key{{3}, {9}, 0}));
  EXPECT_EQ(losses[0].kind, loss_kind::ACKNOWLEDGED);
  EXPECT_EQ(losses[0].keys, std::vector<std::string>{"x"});
  EXPECT_EQ(losses[0].type, 11u);
  EXPECT_EQ(losses[0].body, "one");
  EXPECT_EQ(losses[0].origin_node, "a");
  EXPECT_EQ(losses[0].node, "b");
  EXPECT_EQ(losses[0].partition, (partition_id{3, 8}));
  EXPECT_EQ(losses[0].executed_at_ms, 1234);
  EXPECT_EQ(losses[0].reason, "why not");
  EXPECT_EQ(losses[1].key, (loss_key{{3}, {9}, 1}));
  EXPECT_EQ(losses[1].keys, (std::vector<std::string>{"y", "x"}));
  EXPECT_EQ(losses[1].session, session_id{7});
  EXPECT_EQ(losses[1].sequence, request_sequence{2});
  EXPECT_EQ(losses[2].key, (loss_key{{3}, {9}, rest_of_entry}));
  EXPECT_EQ(losses[2].kind, loss_kind::UNACKNOWLEDGED);
  EXPECT_EQ(losses[2].keys, std::vector<std::string>{"z"});
  EXPECT_EQ(losses[2].type, 0u) << "the request is not kept";
}

TEST(TailLosses, IgnorePeriodicTasksAndEmptyEntries) {
  test::manual_node b{"b"};
  entry_content periodic_task;
  periodic_task.changes = {{change_kind::erased, "expired", {}}};
  EXPECT_TRUE(
      losses_of(encode_entry({9}, {3}, periodic_task), "lists", {3, 8}, *b.node(), "").empty());
  EXPECT_TRUE(losses_of(encode_entry({9}, {3}, {}), "lists", {3, 8}, *b.node(), "").empty());
}

TEST(TailLosses, IgnoreOutOfRangeIndexes) {
  test::manual_node b{"b"};
  entry_content content;
  content.changes = {{change_kind::put, "x", "1"}};
  content.outcomes = {{{7}, {1}, "first"}};
  set_async_requests(content,
                     {{{5, 0, 1, 11}, "one"}, {{0, 0, 99, 11}, "one"}, {{0, 1, 0, 11}, "one"}});
  const auto losses = losses_of(encode_entry({9}, {3}, content), "lists", {3, 8}, *b.node(), "");
  ASSERT_EQ(losses.size(), 1u);
  EXPECT_EQ(losses[0].kind, loss_kind::UNACKNOWLEDGED);
}

/// Returns `count` 8-byte words. Each word repeats one letter, starting at `first` and advancing by
/// `step`.
std::string words(std::size_t count, char first, std::size_t step = 1) {
  std::string text;
  for (std::size_t i = 0; i < count; ++i) text.append(8, static_cast<char>(first + i * step));
  return text;
}

TEST(TailLosses, RestoreRequestBodySharedWithChange) {
  test::manual_node b{"b"};
  const auto payload = words(20, 'a');
  const struct {
    std::string request, record;
    std::size_t shared;
  } cases[] = {
      {"12345678" + payload, "abcdefghABCDEFGH" + payload, 160},       // Shared suffix.
      {"12345678" + payload + "87654321", "abcdefgh" + payload, 160},  // Shared middle.
      {payload, payload, 160},                                         // Identical.
      {words(20, 'x', 0) + "end.....", words(12, 'x', 0), 64},         // Several possible matches.
      {words(3, 'a'), words(3, 'a'), 0},                               // Too short to share.
      {payload + "odd", payload + "odd", 0},                           // Not word-aligned.
      {words(20, 'A'), payload, 0},                                    // No common bytes.
      {"", payload, 0},
  };
  for (const auto& each : cases) {
    const auto same = find_shared_range(each.request, each.record);
    EXPECT_GE(same.size, each.shared);
    if (each.shared == 0) {
      EXPECT_EQ(same.size, 0u);
    }
    entry_content content;
    content.changes = {{change_kind::erased, "x", {}}, {change_kind::put, "y", each.record}};
    content.outcomes = {{{7}, {1}, "first"}};
    set_async_requests(content, {{{0, 1, 2, 11}, each.request}});
    const auto entry = encode_entry({9}, {3}, content);
    if (same.size > 0) {
      EXPECT_LT(entry.bytes->size(), 288 + each.request.size() + each.record.size() - same.size);
    }
    const auto losses = losses_of(entry, "lists", {3, 8}, *b.node(), "");
    ASSERT_EQ(losses.size(), 1u);
    EXPECT_EQ(losses[0].kind, loss_kind::ACKNOWLEDGED);
    EXPECT_EQ(losses[0].body, each.request);
  }
}

TEST(TailLosses, ValidateSharedRangeBeforeReading) {
  capnp::MallocMessageBuilder message;
  auto entry = message.initRoot<message::LogEntry>();
  auto changes = entry.initChanges(2);
  changes[0].setErased();
  const kj::byte value[16] = {};
  changes[1].setValue({value, sizeof value});
  auto early = entry.initAsyncRequests(1)[0];
  const auto body = [&](std::uint32_t at, std::uint32_t size, std::uint32_t change,
                        std::uint32_t from) {
    early.setSharedBodyOffset(at);
    early.setSharedSize(size);
    early.setSharedChangeIndex(change);
    early.setSharedValueOffset(from);
    return body_of(early.asReader(), entry.asReader().getChanges());
  };
  EXPECT_EQ(body(0, 16, 1, 0), std::string(16, '\0'));
  EXPECT_FALSE(body(1, 16, 1, 0)) << "beyond the body";
  EXPECT_FALSE(body(0, 16, 2, 0)) << "no such change";
  EXPECT_FALSE(body(0, 16, 0, 0)) << "the change has no value";
  EXPECT_FALSE(body(0, 16, 1, 1)) << "beyond the value";
  EXPECT_FALSE(body(0, UINT32_MAX, 1, UINT32_MAX));
}

class LossStateFromSnapshot : public testing::Test {
 protected:
  LossStateFromSnapshot() {
    for (std::uint64_t i = 1; i <= 4; ++i) history.record({1}, {i});
    for (std::uint64_t i = 5; i <= 8; ++i) history.record({3}, {i});
    sessions.open_or_advance({7}, {1}, {2});
    sessions.record({7}, {2}, "reply", {6});
    sessions.open_or_advance({8}, {1}, {3});
    sessions.open_or_advance({8}, {5}, {7});
  }
  loss_state classify(std::uint64_t epoch, std::uint64_t index, std::uint64_t session,
                      std::uint64_t sequence) {
    return rules::loss_state_from_snapshot({{epoch}, {index}, 0}, {session}, {sequence}, {8},
                                           history, sessions);
  }
  epoch_history history;
  client_sessions sessions;
};

TEST_F(LossStateFromSnapshot, UsesEpochHistoryToFindSurvivors) {
  EXPECT_EQ(classify(1, 4, 7, 1), loss_state::SURVIVED);
  EXPECT_EQ(classify(2, 5, 7, 1), loss_state::LOST);
  EXPECT_EQ(classify(2, 9, 7, 1), loss_state::LOST)
      << "beyond the snapshot, and not executed again";
}

TEST_F(LossStateFromSnapshot, IsUncertainIfRequestWasRetried) {
  EXPECT_EQ(classify(2, 5, 7, 2), loss_state::UNCERTAIN);
}

TEST_F(LossStateFromSnapshot, IsUncertainIfReplyWasEvicted) {
  EXPECT_EQ(classify(2, 5, 8, 4), loss_state::UNCERTAIN);
  EXPECT_EQ(classify(2, 5, 8, 5), loss_state::LOST);
  EXPECT_EQ(classify(2, 5, 9, 1), loss_state::UNCERTAIN) << "the session is gone";
}

TEST_F(LossStateFromSnapshot, IsUncertainWithoutEpochHistory) {
  history = epoch_history{};
  EXPECT_EQ(classify(2, 5, 7, 1), loss_state::UNCERTAIN);
  EXPECT_EQ(classify(2, 5, 0, 0), loss_state::UNCERTAIN);
}

TEST(EpochHistory, SurvivesRoundTripAndEvictsOldestEpoch) {
  epoch_history history{2};
  for (std::uint64_t i = 1; i <= 9; ++i) history.record({1 + i / 4}, {i});
  EXPECT_EQ(history.epoch_at({3}), std::nullopt);
  std::string saved;
  history.save(saved);
  epoch_history loaded;
  ASSERT_TRUE(loaded.load(saved));
  EXPECT_EQ(loaded.epoch_at({4}), understudy::epoch{2});
  EXPECT_EQ(loaded.epoch_at({7}), understudy::epoch{2});
  EXPECT_EQ(loaded.epoch_at({9}), understudy::epoch{3});
  EXPECT_EQ(loaded.epoch_at({10}), std::nullopt);
  EXPECT_FALSE(loaded.load(std::string_view{saved}.substr(1)));
  EXPECT_FALSE(loaded.load(saved + saved.substr(8)));
}

}  // namespace
}  // namespace understudy::raft
