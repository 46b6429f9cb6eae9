// Tests the request metadata of entries and the deduplication of requests.
#include "actors/replication/multi_writer/requests/executed_requests.hpp"
#include "actors/replication/multi_writer/requests/request_metadata.hpp"

#include <gtest/gtest.h>

namespace understudy::multi_writer {
namespace {

using request_state = executed_requests::request_state;

constexpr session_id client{11}, other_client{12};
constexpr crdt::hlc_timestamp now{1000};

executed_requests::outcome reply_of(std::string body) {
  return {{.text = {}, .body = std::move(body)}};
}

TEST(RequestMetadata, RoundTripsARequest) {
  const auto bytes = encode({client, {3}, 7, "body"});
  const auto read = decode_metadata(bytes);
  ASSERT_TRUE(read);
  EXPECT_EQ(read->session, client);
  EXPECT_EQ(read->sequence, request_sequence{3});
  EXPECT_EQ(read->type, 7u);
  EXPECT_EQ(read->body, "body");
  EXPECT_FALSE(decode_metadata("")) << "a periodic task has no request metadata";
  EXPECT_FALSE(decode_metadata(std::string_view{bytes}.substr(0, 12)));
}

TEST(RequestMetadata, StoresTheReplyOnlyWithAnIdempotencyKey) {
  const auto with_key = encode({client, {3}, 7, "", 5, 6, "reply", 9});
  const auto read = decode_metadata(with_key);
  ASSERT_TRUE(read);
  EXPECT_EQ(read->idempotency_key, 5u);
  EXPECT_EQ(read->fingerprint, 6u);
  EXPECT_EQ(read->reply, "reply");
  EXPECT_EQ(read->owner, 9u);
  EXPECT_EQ(encode({client, {3}, 7, "", 0, 0, "reply"}), encode({client, {3}, 7, ""}));
}

TEST(RequestMetadata, OmitsTheValueThatTheEntryAlreadyStores) {
  const std::string value(104, 'v');
  const std::string body = "SET k " + value;
  const std::string record = "expires " + value;
  const request_metadata request{client, {3}, 7, body};
  crdt::entry entry;
  entry.changes = {{crdt::change_kind::put, "k", record, {}}};
  encode(request, entry.changes, entry.metadata);
  EXPECT_LE(entry.metadata.size() + value.size(), encode(request).size());
  EXPECT_EQ(expand_metadata(entry), encode(request));
  const auto read = decode_metadata(entry.metadata);
  ASSERT_TRUE(read);
  EXPECT_EQ(read->type, 0u) << "an incomplete body must not be mistaken for the request";
}

TEST(ExecutedRequests, KeepsAnOutcomeUntilTheClientAcknowledgesIt) {
  executed_requests table;
  EXPECT_EQ(table.state_of(client, {2}, now), request_state::fresh);
  table.record_outcome(client, {2}, reply_of("two"), now);
  table.record_outcome(client, {2}, reply_of("again"), now);
  EXPECT_EQ(table.state_of(client, {1}, now), request_state::fresh);
  ASSERT_EQ(table.state_of(client, {2}, now), request_state::executed);
  EXPECT_EQ(table.find(client, {2})->reply.body, "two");
  EXPECT_EQ(table.state_of(other_client, {2}, now), request_state::fresh);
  table.advance(client, {3});
  EXPECT_EQ(table.state_of(client, {2}, now), request_state::acknowledged);
  EXPECT_EQ(table.bytes(), 0u);
}

TEST(ExecutedRequests, RejectsARequestWhoseOutcomeMayHaveBeenEvicted) {
  executed_requests table{{.sessions_max = 2}};
  table.record_outcome(client, {1}, reply_of("done"), {500});
  table.record_outcome(other_client, {1}, reply_of("done"), {600});
  table.record_outcome({13}, {1}, reply_of("done"), {700});
  EXPECT_EQ(table.sessions(), 2u);
  EXPECT_EQ(table.state_of(client, {1}, {499}), request_state::evicted);
  EXPECT_EQ(table.state_of(client, {2}, {501}), request_state::fresh);
  EXPECT_EQ(table.state_of(other_client, {1}, {499}), request_state::executed);
  table.mark_evicted_until({800});
  EXPECT_EQ(table.state_of({14}, {1}, {800}), request_state::evicted);
  EXPECT_EQ(table.state_of({14}, {1}, {801}), request_state::fresh);
}

TEST(ExecutedRequests, BoundsTheSizeOfTheReplies) {
  executed_requests table{{.bytes_max = 10'000}};
  for (std::uint64_t i = 1; i <= 100; ++i)
    table.record_outcome({i}, {1}, reply_of(std::string(1000, 'x')), {i});
  EXPECT_LE(table.bytes(), 10'000u);
  EXPECT_EQ(table.state_of({1}, {1}, {1}), request_state::evicted);
  EXPECT_EQ(table.state_of({100}, {1}, {100}), request_state::executed);
}

TEST(ExecutedRequests, KeepsTheFirstReplyOfAnIdempotencyKey) {
  executed_requests table{{.idempotency_seconds = 1}};
  for (std::uint64_t key = 1; key <= 100; ++key) {
    table.record_entry({{1}, key}, {key << 16}, {client, {key}, 7, "", key, 5, "first"});
    table.record_entry({{2}, key}, {key << 16}, {other_client, {key}, 7, "", key, 5, "second"});
  }
  const auto found = table.find_by_idempotency_key(98);
  ASSERT_TRUE(found);
  EXPECT_EQ(found->reply.body, "first");
  EXPECT_EQ(found->fingerprint, 5u);
  EXPECT_EQ(found->entry, (crdt::dot{{1}, 98}));
  table.keys().expire(1120);
  EXPECT_FALSE(table.find_by_idempotency_key(99));
  EXPECT_TRUE(table.find_by_idempotency_key(100));
}

}  // namespace
}  // namespace understudy::multi_writer
