// Unit tests for idempotency keys, which deduplicate requests across sessions, and for record
// revisions, which detect changes of a record.
#include "actors/entity/builtin_requests.hpp"
#include "actors/replication/replica/requests/idempotency_rules.hpp"
#include "runtime/core/bytes.hpp"
#include "runtime/core/calls/temporary_key.hpp"
#include "tests/actors/replication/leader_follower/execution_fixture.hpp"

#include <algorithm>

namespace understudy::raft {
namespace {

// A client without a reply retries at another node, which uses a different session.
TEST_F(Execution, IdempotencyKeyDeduplicatesAcrossSessions) {
  const auto one = open();
  const auto other = open();
  idempotency_key = 77;
  EXPECT_EQ(text(write_if_absent(one, 1, 5)), "done 5");
  EXPECT_EQ(text(write_if_absent(other, 1, 5)), "done 5") << "in the same batch";
  flush_batch(false);
  idempotency_key = 0;
  EXPECT_EQ(text(erase(one, 2)), "done 0");
  idempotency_key = 77;
  const auto again = write_if_absent(other, 2, 5);
  EXPECT_EQ(text(again), "done 5") << "before the commit";
  EXPECT_EQ(again.index, next()) << "the reply waits for the commit";
  flush_batch(true);
  EXPECT_EQ(text(write_if_absent(other, 3, 5)), "done 5") << "after the commit";
  EXPECT_FALSE(store.state->get("x").has_value()) << "the request must not be executed again";
  idempotency_key = 78;
  EXPECT_EQ(text(write_if_absent(other, 4, 5)), "done 5");
  flush_batch(true);
  EXPECT_TRUE(store.state->get("x").has_value()) << "another key identifies another request";
}

TEST_F(Execution, RejectsIdempotencyKeyReusedForOtherRequest) {
  const auto session = open();
  idempotency_key = 77;
  EXPECT_EQ(text(write(session, 1, 5)), "done 5");
  EXPECT_EQ(text(write(session, 2, 6)),
            "rejected " + std::to_string(static_cast<int>(message::Reason::MALFORMED)));
  EXPECT_EQ(text(write(session, 3, 5)), "done 5");
}

// Reads are safe to repeat, and rejected requests were not executed, so neither uses up the key.
TEST_F(Execution, OnlyExecutedWritesConsumeIdempotencyKey) {
  const auto session = open();
  flush_batch(true);
  idempotency_key = 77;
  EXPECT_EQ(text(read(session, 1)), "done 0");
  EXPECT_TRUE(batch->empty());
  EXPECT_EQ(text(write(session, 2, 5, 1, {.disk_full = true})),
            "rejected " + std::to_string(static_cast<int>(message::Reason::DISK_FULL)));
  EXPECT_EQ(text(write(session, 3, 5)), "done 5");
}

/// Stores the idempotency key `key` at the time `key`. The key lasts for 100 s, or is temporary.
void record_key(client_sessions& table, std::uint64_t key, std::uint64_t temporary_seconds = 0) {
  table.record(idempotency_session(key),
               std::max(idempotent_outcome::sequence, {temporary_seconds}),
               idempotent_outcome{}.encode(), {key}, static_cast<std::int64_t>(key), 100);
}

bool has_key(const client_sessions& table, std::uint64_t key) {
  return table.find_key(idempotency_session(key)).has_value();
}

TEST(ClientSessions, SaveTheKeysOfOneMomentInChunksWithTheirLifetimes) {
  client_sessions table, loaded;
  for (std::uint64_t key = 1000; key < 2000; ++key) record_key(table, key);
  record_key(table, 2000, 70);
  for (std::optional position = table.keys().begin_scan(); position;) {
    std::string chunk;
    position = table.save_keys(*position, 4096, chunk);
    EXPECT_LE(chunk.size(), 4096u);
    ASSERT_TRUE(loaded.load(chunk));
    record_key(table, 2001);
    table.keys().expire(103'010);
  }
  EXPECT_FALSE(has_key(loaded, 2001)) << "the log brings this key, unless its entry is lost";
  EXPECT_TRUE(has_key(loaded, 1010));
  EXPECT_EQ(loaded.keys().forgotten_until_ms(), 1009) << "a temporary key does not count";
  loaded.keys().expire(103'500);
  EXPECT_EQ(loaded.size(), 500u);
  EXPECT_EQ(loaded.keys().oldest_age_ms(103'500), 102'000);
}

TEST(ClientSessions, KeepAKeyForADayIfItsSnapshotHasNoLifetime) {
  client_sessions table, loaded;
  record_key(table, 1000);
  std::string chunk;
  (void)table.save_keys(table.keys().begin_scan(), 4096, chunk);
  // The lifetime follows the key's id. Builds before release 0.1.0 have written a 1 there.
  std::string placeholder;
  put_u64(placeholder, 1);
  ASSERT_TRUE(loaded.load(chunk.replace(sizeof(session_id), placeholder.size(), placeholder)));

  constexpr std::int64_t day_ms = 86'400'000;
  loaded.keys().expire(day_ms - 10'000);
  EXPECT_TRUE(has_key(loaded, 1000));
  loaded.keys().expire(2 * day_ms);
  EXPECT_FALSE(has_key(loaded, 1000));
}

TEST(ClientSessions, ChargeEachKeyUntilItsOwnLifetimeHasPassed) {
  const auto account = std::make_shared<memory_account>(256u << 20);
  client_sessions table;
  table.keys().charge_to(account);
  record_key(table, 1000);
  const auto one_key = account->held(memory_use::idempotency_keys);
  record_key(table, 2000, 65);
  record_key(table, 3000, 200);
  table.keys().expire(67'000);
  EXPECT_EQ(table.size(), 3u);
  table.keys().expire(101'000);
  EXPECT_TRUE(has_key(table, 1000) && !has_key(table, 2000));
  table.keys().expire(203'000);
  EXPECT_TRUE(has_key(table, 3000));
  EXPECT_EQ(account->held(memory_use::idempotency_keys), one_key);
}

TEST(IdempotencyRules, RecognizeOnlyTheTemporaryKeysOfOurClient) {
  using namespace std::chrono_literals;
  EXPECT_EQ(temporary_key_seconds(make_temporary_key(4500ms, "7")), 65);
  EXPECT_EQ(temporary_key_seconds(make_temporary_key(1h, "7")), 360);
  for (const auto* key :
       {"order-65-7", "understudy-1-7", "understudy-361-7", "understudy-65", "understudy-"})
    EXPECT_EQ(temporary_key_seconds(key), 0) << key;
}

TEST(IdempotencyRules, RecognizeARetryAfterAHandlerHasGainedOrLostItsResponder) {
  capnp::MallocMessageBuilder memory[3];
  const auto call = [&](int index, const entities::invoke_parts& parts) {
    auto request = memory[index].initRoot<message::Request>();
    request.setType(capnp::typeId<message::Invoke>());
    request.setIdempotencyKey(7);
    request.getBody().set(entities::make_invoke(parts)->getRoot<capnp::AnyPointer>().asReader());
    return request.asReader();
  };
  const auto prompt = call(0, {"desk", "k", 1});
  const auto late = call(
      1,
      {.entity = "desk", .key = "k", .type = 1, .accepts_late_reply = true, .idempotency_key = 7});
  EXPECT_TRUE(is_retry_across_responder_change(late, request_fingerprint(prompt)));
  EXPECT_TRUE(is_retry_across_responder_change(prompt, request_fingerprint(late)));
  EXPECT_FALSE(
      is_retry_across_responder_change(call(2, {"desk", "k", 2}), request_fingerprint(late)));
}

TEST_F(Execution, OnlyTheLogDecidesWhenAnIdempotencyKeyExpires) {
  replica_group.limits.idempotency_seconds = 1;
  const auto keeps_key_at = [this](std::int64_t now_ms, std::uint64_t added_key,
                                   std::uint32_t seconds) {
    entry_content content;
    content.created_ms = now_ms;
    content.outcomes.push_back({idempotency_session(added_key), idempotent_outcome::sequence, {}});
    store.append(encode_entry(next(), {1}, content, seconds));
    store.commit_up_to(store.log->last_index());
    return has_key(store.sessions, 77);
  };
  EXPECT_TRUE(keeps_key_at(1000, 77, 20));
  EXPECT_TRUE(keeps_key_at(21'000, 78, 5)) << "a lower setting applies only to later keys";
  EXPECT_FALSE(keeps_key_at(22'000, 79, 500));
}

TEST_F(Execution, RevisionIsStableUntilRecordChanges) {
  const auto revision_of = [this] { return request_view{*uncommitted, 0}.revision("x"); };
  auto session = open();
  const auto absent = revision_of();
  EXPECT_NE(absent, 0u);
  EXPECT_EQ(revision_of(), absent);
  write(session, 1, 5);
  const auto five = revision_of();
  EXPECT_NE(five, absent);
  flush_batch(true);
  read(session, 2);
  EXPECT_EQ(revision_of(), five) << "a commit and a read change nothing";
  write(session, 3, 6);
  write(session, 4, 5);
  EXPECT_NE(revision_of(), five) << "restoring the old value is a change";
  erase(session, 5);
  EXPECT_NE(revision_of(), absent) << "erasing the record again is a change";
}

TEST_F(Execution, ClearChangesRevisionsOfExistingRecordsOnly) {
  const auto revision_of = [this](const char* key) {
    return request_view{*uncommitted, 0}.revision(key);
  };
  write(open(), 1, 5);
  const auto there = revision_of("x");
  const auto absent = revision_of("y");
  request_view clears{*uncommitted, 0};
  clears.clear();
  for (auto& c : clears.take_changes()) uncommitted->add(c, {2});
  EXPECT_NE(revision_of("x"), there);
  EXPECT_EQ(revision_of("y"), absent);
}

TEST_F(Execution, RevisionChangesWithLeader) {
  const auto before = request_view{*uncommitted, 0}.revision("x");
  store.log->store_vote({store.epoch().next(), {}}, [] {});
  uncommitted_state next_leader{store};
  EXPECT_NE(request_view(next_leader, 0).revision("x"), before);
}

TEST_F(Execution, RequestSeesNoRevisionForItsOwnWrite) {
  request_view t{*uncommitted, 0};
  t.put("x", "1");
  EXPECT_EQ(t.revision("x"), 0u);
}

TEST(RecordRevisions, EvictsRevisionsOnlyBeyondCapacity) {
  constexpr std::size_t kept = 100;
  record_revisions revisions{{1}, kept};
  const auto first = revisions.revision("x", true);
  for (std::size_t i = 1; i < kept; ++i) revisions.revision(std::to_string(i), true);
  EXPECT_EQ(revisions.revision("x", true), first);
  for (std::size_t i = 0; i < 10 * kept; ++i)
    revisions.revision("other " + std::to_string(i), true);
  EXPECT_NE(revisions.revision("x", true), first);
}

}  // namespace
}  // namespace understudy::raft
