// Unit tests for idempotency keys, which deduplicate requests across sessions, and for record
// revisions, which detect changes of a record.
#include "actors/replication/replica/requests/idempotency_rules.hpp"
#include "runtime/entity/builtin_requests.hpp"
#include "tests/actors/replication/leader_follower/execution_fixture.hpp"

#include <algorithm>
#include <map>
#include <set>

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

/// Stores the reply for the idempotency key `key` of `user`, at the time `key`, within 8 MiB.
void record_key(client_sessions& table, std::uint64_t key, std::uint32_t user, std::size_t bytes) {
  table.record(idempotency_session(key), idempotent_outcome::sequence,
               idempotent_outcome{user, 0, std::string(bytes, 'x')}.encode(), {key},
               static_cast<std::int64_t>(key));
  table.trim_keys(0, {.bytes = 8u << 20});
}

bool has_key(const client_sessions& table, std::uint64_t key) {
  return table.find(idempotency_session(key), idempotent_outcome::sequence) != nullptr;
}

TEST(ClientSessions, IdempotencyKeysDoNotEvictClientSessions) {
  client_sessions table{1};
  const session_id client{5};
  table.open_or_advance(client, {1}, {1});
  for (std::uint64_t key = 1; key <= 32'769; ++key) record_key(table, key, 1, 256 - 132);
  EXPECT_TRUE(table.contains(client));
  EXPECT_FALSE(has_key(table, 1)) << "the oldest key is evicted";
  EXPECT_TRUE(has_key(table, 2));
}

TEST(ClientSessions, EvictTheKeysOfTheLargestUserAlsoAfterASnapshot) {
  constexpr std::uint32_t bank = 1, shop = 2, third = 3;
  client_sessions table;
  record_key(table, 1, bank, 24);
  for (std::uint64_t key = 2; key < 200; ++key) record_key(table, key, shop, 100'000);
  std::string saved;
  table.save(saved);
  client_sessions loaded;
  ASSERT_TRUE(loaded.load(saved));
  std::string results[2];
  for (auto* replica : {&table, &loaded}) {
    for (std::uint64_t key = 200; key < 400; ++key) record_key(*replica, key, third, 100'000);
    EXPECT_TRUE(has_key(*replica, 1));
    EXPECT_TRUE(has_key(*replica, 165)) << "each large user keeps half of the cache";
    EXPECT_FALSE(has_key(*replica, 150));
    EXPECT_FALSE(has_key(*replica, 350));
    replica->save(results[replica == &loaded]);
  }
  EXPECT_TRUE(results[0] == results[1]);
}

TEST(ClientSessions, EvictTheOldestKeyAmongManySmallOwners) {
  client_sessions table;
  for (std::uint32_t key = 1; key <= 1000; ++key) record_key(table, key, key, 10'000);
  record_key(table, 1001, 1000, 10'000);
  record_key(table, 1002, 5000, 1u << 20);
  EXPECT_FALSE(has_key(table, 1));
  for (const auto key : {500u, 1000u, 1001u, 1002u}) EXPECT_TRUE(has_key(table, key)) << key;
  const auto usage = table.key_usage(2000);
  EXPECT_EQ(usage.evicted_age_ms, usage.oldest_age_ms + 1);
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

TEST(ClientSessions, KeepTheAgeOfKeysInASnapshot) {
  client_sessions table, loaded;
  record_key(table, 1000, 1, 5);
  record_key(table, 2000, 2, 5);
  record_key(table, 3000, 1, 5);
  std::string saved;
  table.save(saved);
  ASSERT_TRUE(loaded.load(saved));
  EXPECT_EQ(loaded.key_usage(5000).oldest_age_ms, 4000);
  loaded.trim_keys(5000, {.age_seconds = 2});
  EXPECT_EQ(loaded.size(), 1u);
  EXPECT_TRUE(has_key(loaded, 3000));
}

TEST(ClientSessions, KnowWhichKeysMayBeForgottenAlsoAfterASnapshot) {
  client_sessions table, loaded;
  record_key(table, 1000, 1, 5);
  record_key(table, 2000, 2, 5u << 20);
  EXPECT_FALSE(table.may_have_forgotten_key(2, -5));
  record_key(table, 3000, 2, 5u << 20);
  std::string saved;
  table.save(saved);
  ASSERT_TRUE(loaded.load(saved));
  EXPECT_TRUE(loaded.may_have_forgotten_key(2, 2000));
  EXPECT_FALSE(loaded.may_have_forgotten_key(2, 2001));
  EXPECT_FALSE(loaded.may_have_forgotten_key(1, 2000)) << "an older key of this user remains";
}

TEST_F(Execution, OnlyTheLimitsInTheLogForgetIdempotencyKeys) {
  replica_group.limits.idempotency.age_seconds = 1;
  const auto keeps_key_after = [this](const idempotency_limits& limits) {
    entry_content content;
    content.created_ms = 11'000;
    store.append(encode_entry(next(), {1}, content, limits));
    store.commit_up_to(store.log->last_index());
    return store.sessions.key_usage(0).bytes > 0;
  };
  const auto session = open();
  idempotency_key = 77;
  write(session, 1, 5);
  flush_batch(true);
  EXPECT_TRUE(keeps_key_after({.age_seconds = 20}));
  EXPECT_FALSE(keeps_key_after({.age_seconds = 5}));
  EXPECT_EQ(text(write(session, 2, 6)), "done 6") << "a forgotten key counts as new";
  flush_batch(true);
  EXPECT_TRUE(keeps_key_after({.bytes = 1000}));
  EXPECT_FALSE(keeps_key_after({.bytes = 100}));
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
