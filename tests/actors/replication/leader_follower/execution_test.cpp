// Unit tests for request execution on the leader before commit, without actors: request views,
// deduplication of retries, and client sessions.
#include "tests/actors/replication/leader_follower/execution_fixture.hpp"

#include <algorithm>
#include <map>
#include <set>

namespace understudy::raft {
namespace {

TEST_F(Execution, SeesItsOwnUncommittedWrites) {
  auto session = open();
  EXPECT_EQ(text(write(session, 1, 5)), "done 5");
  EXPECT_EQ(text(read(session, 2)), "done 5");
  flush_batch(false);
  EXPECT_EQ(text(read(session, 3)), "done 5");
  EXPECT_FALSE(store.state->get("x").has_value()) << "the state must not change before the commit";
  store.commit_up_to(store.log->last_index(),
                     [&](const log_entry& e) { uncommitted->on_applied(e.index); });
  EXPECT_TRUE(store.state->get("x").has_value());
  EXPECT_EQ(text(read(session, 4)), "done 5");
}

// The uncommitted state holds views into the last entry that wrote a key, so releasing an earlier
// entry must not invalidate the key.
TEST_F(Execution, KeyWrittenTwiceSurvivesCommitOfFirstEntry) {
  auto session = open();
  write(session, 1, 5);
  flush_batch(false);
  write(session, 2, 6);
  flush_batch(false);
  EXPECT_EQ(uncommitted->size(), 1u);
  EXPECT_FALSE(uncommitted->empty());
  store.commit_up_to({1}, [&](const log_entry& e) { uncommitted->on_applied(e.index); });
  EXPECT_EQ(text(read(session, 3)), "done 6");
  EXPECT_EQ(uncommitted->size(), 1u);
  erase(session, 4);
  EXPECT_EQ(uncommitted->size(), 0u) << "the uncommitted erase must hide the committed record";
  EXPECT_TRUE(uncommitted->empty());
  flush_batch(true);
  EXPECT_EQ(uncommitted->size(), 0u);
  EXPECT_EQ(store.state->size(), 0u);
}

TEST_F(Execution, ReplyWaitsForEveryEntryItMayHaveObserved) {
  auto session = open();
  flush_batch(false);  // Appends entry 1.
  EXPECT_EQ(read(session, 1).index, log_index{1}) << "a read waits for the last entry";
  EXPECT_EQ(write(session, 2, 5).index, log_index{2}) << "a write waits for its own entry";
  EXPECT_EQ(read(session, 3).index, log_index{2}) << "a read waits for the preceding write";
}

TEST_F(Execution, RetryGetsCachedReplyWithoutExecuting) {
  auto session = open();
  EXPECT_EQ(text(write(session, 1, 5)), "done 5");
  EXPECT_EQ(text(write(session, 2, 6)), "done 6");
  EXPECT_EQ(text(write(session, 1, 5)), "done 5") << "in the same batch";
  flush_batch(false);
  EXPECT_EQ(text(write(session, 1, 5)), "done 5") << "before commit";
  EXPECT_TRUE(batch->empty());
  store.commit_up_to(store.log->last_index(),
                     [&](const log_entry& e) { uncommitted->on_applied(e.index); });
  EXPECT_EQ(text(write(session, 1, 5)), "done 5") << "after commit";
  EXPECT_TRUE(batch->empty());
  EXPECT_EQ(text(read(session, 3)), "done 6") << "the retry must not overwrite the later write";
}

TEST_F(Execution, NextLeaderRecognizesRetryOfUncommittedRequest) {
  auto session = open();
  write(session, 1, 5);
  flush_batch(false);
  uncommitted_state next_leader{store};
  request_batch next_batch{node, replica_group, next_leader};
  EXPECT_NE(next_leader.find_reply(session, {1}), nullptr);
  EXPECT_TRUE(next_leader.has_session(session));
}

TEST_F(Execution, EvictsAcknowledgedRepliesAndIgnoresLateDuplicates) {
  auto session = open();
  write(session, 1, 5);
  flush_batch(true);
  write(session, 2, 6, 2);  // The client acknowledges the reply to request 1.
  flush_batch(true);
  EXPECT_EQ(store.sessions.find(session, {1}), nullptr);
  EXPECT_EQ(text(write(session, 1, 5)), "nothing") << "a late duplicate is ignored";
  EXPECT_TRUE(batch->empty());
}

TEST_F(Execution, RejectsUnknownSession) {
  EXPECT_EQ(text(write({12345}, 1, 5)),
            "rejected " + std::to_string(static_cast<int>(message::Reason::SESSION_EXPIRED)));
  EXPECT_TRUE(batch->empty());
}

TEST_F(Execution, ThrowingHandlerChangesNothing) {
  auto session = open();
  auto pending = submit<test::Fail>(session, 1, 1, [](test::Fail::Builder f) { f.setKey("x"); });
  EXPECT_EQ(text(pending), "rejected " + std::to_string(static_cast<int>(message::Reason::FAILED)));
  EXPECT_EQ(text(read(session, 2)), "done 0");
}

// A retry may be in flight when the client receives the reply to a write without effect. The retry
// must not take effect later, so the reply is cached.
TEST_F(Execution, CachesRepliesOfNoOpWritesButNotOfReads) {
  auto session = open();
  flush_batch(true);
  EXPECT_EQ(text(read(session, 1)), "done 0");
  EXPECT_TRUE(batch->empty()) << "a read makes no entry";
  EXPECT_EQ(text(write_if_absent(session, 2, 5)), "done 5");
  EXPECT_EQ(text(write_if_absent(session, 3, 6)), "done 5") << "the record already exists";
  flush_batch(true);
  EXPECT_EQ(text(erase(session, 4)), "done 0");
  EXPECT_EQ(text(write_if_absent(session, 3, 6)), "done 5") << "the retry gets the original reply";
  EXPECT_EQ(text(read(session, 5)), "done 0") << "the retry must change nothing";
}

// After a timeout, the client treats a read-only request as safe to resend, so such a request must
// never write.
TEST_F(Execution, RejectsWriteMarkedAsReadOnly) {
  const auto not_a_read =
      "rejected " + std::to_string(static_cast<int>(message::Reason::NOT_READ_ONLY));
  auto session = open();
  write(session, 1, 5);
  marked_read_only = true;
  EXPECT_EQ(text(write(session, 2, 6)), not_a_read);
  EXPECT_EQ(text(write_if_absent(session, 3, 6)), not_a_read)
      << "a conditional write is not read-only";
  EXPECT_EQ(text(read(session, 4)), "done 5");
}

// A handler's rejection depends on the state that the handler read, which may be uncommitted.
TEST_F(Execution, HandlerRejectionWaitsForObservedEntries) {
  auto session = open();
  flush_batch(false);
  auto pending = submit<test::Fail>(session, 1, 1, [](test::Fail::Builder f) { f.setKey("x"); });
  EXPECT_EQ(pending.index, log_index{1});
  EXPECT_TRUE(write({12345}, 1, 5).index.is_none())
      << "other rejections read no state and need not wait";
}

TEST_F(Execution, FullDiskRejectsWritesButServesReads) {
  auto session = open();
  write(session, 1, 5);
  flush_batch(true);
  EXPECT_EQ(text(write(session, 2, 6, 1, {.disk_full = true})),
            "rejected " + std::to_string(static_cast<int>(message::Reason::DISK_FULL)));
  EXPECT_EQ(text(read(session, 3)), "done 5");
}

// The cached replies of no-op writes also need disk space. Clients that poll for a lock must not
// use up the reserve that deletes need.
TEST_F(Execution, FullDiskAcceptsNoOpWritesOnlyWithSpareReserve) {
  auto session = open();
  write(session, 1, 5);
  flush_batch(true);
  batch_limits full{.disk_full = true, .reserve_bytes = 64u << 10, .has_spare_reserve = true};
  EXPECT_EQ(text(write_if_absent(session, 2, 6, full)), "done 5");
  full.has_spare_reserve = false;
  EXPECT_EQ(text(write_if_absent(session, 3, 6, full)),
            "rejected " + std::to_string(static_cast<int>(message::Reason::DISK_FULL)));
}

TEST_F(Execution, TransferRedirectsNewRequestsButAnswersRetries) {
  auto session = open();
  write(session, 1, 5);
  flush_batch(true);
  EXPECT_EQ(text(write(session, 1, 5, 1, {.stopping = true})), "done 5");
  EXPECT_EQ(text(write(session, 2, 6, 1, {.stopping = true})),
            "redirected " + std::to_string(static_cast<int>(message::Reason::STOPPING)));
}

// The acknowledgement mode of a request takes precedence over the mode of the service.
TEST_F(Execution, RequestModeOverridesServiceMode) {
  const auto session = open();
  replica_group.acknowledge.mode = acknowledgement::async;
  EXPECT_EQ(write(session, 1, 5).mode, acknowledgement::async);
  EXPECT_EQ(read(session, 2).mode, acknowledgement::async);
  acknowledge_mode = message::Acknowledge::QUORUM;
  EXPECT_EQ(write(session, 3, 6).mode, acknowledgement::quorum);
  acknowledge_mode = message::Acknowledge::ALL;
  EXPECT_EQ(write(session, 4, 7).mode, acknowledgement::all);
  EXPECT_EQ(write(session, 4, 7).mode, acknowledgement::all)
      << "a retry waits like the original write";
  EXPECT_EQ(read(session, 5).mode, acknowledgement::quorum) << "a read needs only a quorum";
  const auto request = make_frame<message::OpenSession>({}, [](auto b) { b.setNonce(7); });
  opened_frame opened{request};
  EXPECT_EQ(batch->open_session(opened.body<message::OpenSession>(), requester, {1}, next()).mode,
            acknowledgement::quorum)
      << "sessions must survive the loss of an uncommitted tail";
}

TEST_F(Execution, GivesAnotherSessionIdAtTheIndexOfALostSession) {
  const auto lost = open();
  uncommitted.emplace(store);
  batch.emplace(node, replica_group, *uncommitted);
  EXPECT_NE(open(), lost);
}

// The loss journal needs the request body and the range of the entry's changes that the request
// made.
TEST_F(Execution, StoresAsyncRequestsInTheirEntry) {
  const auto session = open();
  acknowledge_mode = message::Acknowledge::QUORUM;
  write(session, 1, 5);
  acknowledge_mode = message::Acknowledge::ASYNC;
  write(session, 2, 6);
  write_if_absent(session, 3, 7);  // The record exists, so this request has no change to lose.
  read(session, 4);
  const auto content = batch->seal();
  ASSERT_EQ(content.async_requests.size(), 1u);
  const auto& kept = content.async_requests[0];
  EXPECT_EQ(content.leader, node_id_of("a"));
  EXPECT_EQ(content.outcomes.at(kept.outcome_index).sequence, request_sequence{2});
  EXPECT_EQ(kept.changes_begin, 1u);
  EXPECT_EQ(kept.changes_end, 2u);
  EXPECT_EQ(kept.type, capnp::typeId<test::Write>());
  capnp::FlatArrayMessageReader body{as_words(content.body_of(kept))};
  EXPECT_EQ(body.getRoot<test::Write>().getValue(), 6u);
}

TEST_F(Execution, RetryOfLostWriteIsExecutedAgain) {
  const auto session = open();
  flush_batch(true);
  acknowledge_mode = message::Acknowledge::ASYNC;
  write(session, 1, 5);
  flush_batch(false);
  store.truncate_after(store.commit);  // The next leader lacks the entry.
  uncommitted.emplace(store);
  batch.emplace(node, replica_group, *uncommitted);
  EXPECT_EQ(text(read(session, 2)), "done 0");
  EXPECT_EQ(text(write(session, 1, 5)), "done 5");
  EXPECT_FALSE(batch->empty()) << "the retry must be executed";
  flush_batch(true);
  EXPECT_EQ(text(write(session, 1, 5)), "done 5");
  EXPECT_TRUE(batch->empty()) << "later retries get the cached reply";
}

// Retries arrive late, so elements are inserted and erased in any order.
TEST(SequenceMap, IsIndependentOfInsertionOrder) {
  std::vector<std::uint64_t> order{1, 2, 3, 5, 8};
  do {
    sequence_map<std::string> kept;
    std::set<std::uint64_t> here;
    for (auto each : order) {
      EXPECT_EQ(kept.is_newest({each}), here.empty() || *here.rbegin() < each);
      kept.put({each}, "old");
      kept.put({each}, std::to_string(each));
      here.insert(each);
      for (std::uint64_t i = 0; i < 10; ++i) {
        const auto* found = kept.find({i});
        ASSERT_EQ(found != nullptr, here.contains(i)) << i;
        if (found != nullptr) {
          EXPECT_EQ(*found, std::to_string(i));
        }
      }
    }
    kept.erase_below({2});
    kept.erase({4});
    kept.erase({order[0]});
    kept.erase({9});
    std::vector<std::uint64_t> left;
    for (const auto& [sequence, value] : kept) left.push_back(sequence.value);
    std::vector<std::uint64_t> expected{2, 3, 5, 8};
    std::erase(expected, order[0]);
    EXPECT_EQ(left, expected);
  } while (std::next_permutation(order.begin(), order.end()));
}

TEST(ClientSessions, EvictsLeastRecentlyUsedSession) {
  client_sessions table{2};
  table.open_or_advance({1}, {1}, {1});
  table.open_or_advance({2}, {1}, {2});
  table.record({1}, {1}, "r", {3});
  table.open_or_advance({3}, {1}, {4});
  EXPECT_TRUE(table.contains({1}));
  EXPECT_FALSE(table.contains({2}));
  EXPECT_TRUE(table.contains({3}));
}

// The leader may have created an entry that advances a session before the session's eviction was
// applied.
TEST(ClientSessions, LaterAdvanceDoesNotReviveExpiredSession) {
  client_sessions table{1};
  table.open_or_advance({1}, {1}, {1});
  table.record({1}, {1}, "r", {2});
  table.record({1}, {2}, "s", {2});
  table.open_or_advance({2}, {1}, {3});
  ASSERT_FALSE(table.contains({1}));
  table.open_or_advance({1}, {2}, {4});
  EXPECT_FALSE(table.contains({1})) << "a revived session would execute request 2 again";
  EXPECT_EQ(table.size(), 1u);
}

TEST_F(Execution, DiscardsPeriodicTaskThatThrowsOrWritesTooMuch) {
  const service::periodic_task writes{std::chrono::seconds{1}, [](record_view& view) {
                                        view.put("a", "12345");
                                        view.put("b", "67890");
                                        return true;
                                      }};
  const service::periodic_task throws{std::chrono::seconds{1}, [&](record_view& view) -> bool {
                                        writes.run(view);
                                        throw rejected{"not today"};
                                      }};
  EXPECT_EQ(batch->run_periodic_task(throws, next(), {}).error->text, "not today");
  replica_group.limits.request_bytes = 139;
  EXPECT_TRUE(batch->run_periodic_task(writes, next(), {}).error);
  EXPECT_TRUE(batch->empty());
  replica_group.limits.request_bytes = 140;
  const auto kept = batch->run_periodic_task(writes, next(), {});
  EXPECT_FALSE(kept.error);
  EXPECT_TRUE(kept.has_more);
  EXPECT_EQ(uncommitted->size(), 2u);
}

TEST_F(Execution, ScansCommittedAndUncommittedRecordsInChunks) {
  const auto name = [](int i) { return std::to_string(i); };
  for (int i = 0; i < 9000; ++i) {
    const auto key = name(i);
    const state_change put{change_kind::put, key, "old"};
    store.state->apply({&put, 1}, {});
  }
  for (int i = 6000; i < 12'000; ++i) {
    const auto kind = i % 2 == 0 ? change_kind::put : change_kind::erased;
    uncommitted->add({kind, name(i), "new"}, {1});
  }
  request_view t{*uncommitted, 0};
  t.put("own", "new");
  t.erase("0");
  std::map<std::string, std::string> seen;
  std::uint32_t at = 0;
  int chunks = 0;
  do {
    scan_budget budget{500};
    at = t.scan(at, budget,
                [&](auto key, auto value) { EXPECT_TRUE(seen.emplace(key, value).second) << key; });
    ++chunks;
  } while (at != 0);
  EXPECT_GT(chunks, 10);
  std::map<std::string, std::string> expected{{"own", "new"}};
  for (int i = 1; i < 6000; ++i) expected[name(i)] = "old";
  for (int i = 6000; i < 12'000; i += 2) expected[name(i)] = "new";
  EXPECT_EQ(seen, expected);
}

TEST_F(Execution, AnEntryKeepsNothingOfAnAppliedOne) {
  const session_id session{7};
  for (std::uint64_t index = 1; index <= 3; ++index) {
    uncommitted->add({change_kind::put, std::to_string(index), "v"}, {index});
    uncommitted->add(request_outcome{session, {index}, "reply"}, {index});
    uncommitted->add(session_update{session, {index}}, {index});
    const auto& content = uncommitted->seal_entry(0, node.id);
    EXPECT_EQ(content.changes.size(), 1u);
    EXPECT_EQ(content.outcomes.size(), 1u);
    EXPECT_EQ(content.sessions.size(), 1u);

    uncommitted->on_applied({index - 1});
    EXPECT_TRUE(uncommitted->get(std::to_string(index)).has_value());
    uncommitted->on_applied({index});
    EXPECT_TRUE(uncommitted->empty());
  }
}

TEST_F(Execution, RequestViewReflectsUncommittedClearsAndCounts) {
  {
    request_view t{*uncommitted, 0};
    t.put("a", "1");
    t.put("b", "2");
    for (auto& c : t.take_changes()) uncommitted->add(c, {1});
  }
  EXPECT_EQ(uncommitted->size(), 2u);
  request_view t{*uncommitted, 0};
  t.erase("a");
  EXPECT_EQ(t.size(), 1u);
  t.clear();
  EXPECT_EQ(t.size(), 0u);
  EXPECT_FALSE(t.get("b").has_value());
  t.put("c", "3");
  EXPECT_EQ(t.size(), 1u);
  std::vector<std::string> seen;
  scan_budget budget;
  EXPECT_EQ(t.scan(0, budget, [&](auto key, auto) { seen.emplace_back(key); }), 0u);
  EXPECT_EQ(seen, std::vector<std::string>{"c"});
  for (auto& c : t.take_changes()) uncommitted->add(c, {2});
  EXPECT_EQ(uncommitted->size(), 1u);
  EXPECT_FALSE(uncommitted->get("a").has_value());
}

}  // namespace
}  // namespace understudy::raft
