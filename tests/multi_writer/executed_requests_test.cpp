// Requests that any replica has executed are known wherever their entries are applied.
#include "actors/multi_writer/executed_requests.hpp"
#include "actors/multi_writer/request_metadata.hpp"

#include <gtest/gtest.h>

#include <map>
#include <random>

namespace understudy::multi_writer {
namespace {

using standing = executed_requests::request_state;

constexpr session_id here{11}, there{12};
constexpr crdt::hlc_timestamp now{1000};

struct executed {
  session_id session;
  request_sequence sequence;
  std::string reply = "done";
  request_sequence first_open{1};
  std::uint64_t name = 0;
  std::uint64_t mark = 0;
};

void note(executed_requests& all, const executed& what, crdt::hlc_timestamp at = now) {
  static std::uint64_t number = 0;
  all.record_entry(
      {.id = {{1}, ++number},
       .timestamp = at,
       .node = "a",
       .context = {},
       .changes = {},
       .metadata = {}},
      {what.session, what.sequence, 7, "body",
       request_metadata::reply_info{what.first_open, what.reply, false, what.name, what.mark}});
}

TEST(RequestNotes, WithoutAReplyAreRead) {
  const auto notes = encode({here, {3}, 7, "body"});
  const auto read = decode_metadata(notes);
  ASSERT_TRUE(read);
  EXPECT_EQ(read->session, here);
  EXPECT_EQ(read->sequence, request_sequence{3});
  EXPECT_EQ(read->type, 7u);
  EXPECT_EQ(read->body, "body");
  EXPECT_FALSE(read->reply);
  EXPECT_FALSE(decode_metadata("")) << "a periodic task has no request metadata";
  EXPECT_FALSE(decode_metadata(std::string_view{notes}.substr(0, 12)));
}

TEST(RequestNotes, SayHowTheRequestWasAnswered) {
  const auto notes =
      encode({here, {300}, 7, "", request_metadata::reply_info{{298}, "reply", true, 5, 6}});
  const auto read = decode_metadata(notes);
  ASSERT_TRUE(read && read->reply);
  EXPECT_EQ(read->reply->first_open, request_sequence{298});
  EXPECT_EQ(read->reply->reply_body, "reply");
  EXPECT_TRUE(read->reply->single_ack);
  EXPECT_EQ(read->reply->idempotency_key, 5u);
  EXPECT_EQ(read->reply->fingerprint, 6u);
}

// SET k VALUE: its entry has the value once. Who does not know that finds no request in the notes.
TEST(RequestNotes, LeaveOutWhatTheRecordHas) {
  const std::string value(104, 'v');
  const std::string body = "SET k " + value;
  const std::string record = "expires " + value;
  const auto notes = encode({here, {3}, 7, body, request_metadata::reply_info{{1}, "OK"}});
  const std::vector<crdt::change> made{{crdt::change_kind::put, "k", record, {}}};
  std::string memory;
  crdt::entry entry;
  entry.changes = made;
  encode({here, {3}, 7, body, request_metadata::reply_info{{1}, "OK"}}, made, memory);
  entry.metadata = memory;
  EXPECT_LT(entry.metadata.size(), notes.size() - 70);
  EXPECT_EQ(expand_metadata(entry), notes);
  const auto read = decode_metadata(entry.metadata);
  ASSERT_TRUE(read && read->reply);
  EXPECT_EQ(read->reply->reply_body, "OK");
  EXPECT_EQ(read->type, 0u);
  encode({here, {3}, 7, body, request_metadata::reply_info{{1}, "OK"}}, {}, memory);
  EXPECT_EQ(memory, notes) << "it wrote nothing";
}

TEST(KnownRequests, AreAnsweredAgainUntilTheirClientHasTheAnswer) {
  executed_requests all;
  EXPECT_EQ(all.state_of(here, {2}, now), standing::fresh);
  note(all, {here, {2}, "two"});
  EXPECT_EQ(all.state_of(here, {1}, now), standing::fresh);
  ASSERT_EQ(all.state_of(here, {2}, now), standing::executed);
  EXPECT_EQ(all.find(here, {2})->reply->body, "two");
  EXPECT_EQ(all.state_of(there, {2}, now), standing::fresh);
  all.advance(here, {3});
  EXPECT_EQ(all.state_of(here, {2}, now), standing::acknowledged);
  EXPECT_EQ(all.bytes(), 0u);
}

// A refusal is known at one replica only. Another one may have executed the request.
TEST(KnownRequests, WhatWasExecutedCountsMoreThanARefusal) {
  executed_requests all;
  const reply_cache::cached_reply no{message::Outcome::REJECTED, message::Reason::FAILED, "no", {}};
  all.record_outcome(here, {1}, {std::make_shared<const reply_cache::cached_reply>(no)}, now);
  EXPECT_EQ(all.find(here, {1})->reply->outcome, message::Outcome::REJECTED);
  note(all, {here, {1}, "yes"});
  EXPECT_EQ(all.find(here, {1})->reply->body, "yes");
  note(all, {here, {1}, "again"});
  EXPECT_EQ(all.find(here, {1})->reply->body, "yes") << "its client may have the first answer";
}

// Those that are answered alike, one after another, are kept as one.
TEST(KnownRequests, OfABatchCostAsMuchAsOneAndKeepTheirOwnEntries) {
  executed_requests all;
  note(all, {here, {1}});
  const auto one = all.bytes();
  for (std::uint64_t i = 2; i <= 100; ++i) note(all, {here, {i}});
  EXPECT_EQ(all.bytes(), one);
  EXPECT_EQ(all.find(here, {70})->entry.number, all.find(here, {1})->entry.number + 69);
  EXPECT_EQ(all.state_of(here, {101}, now), standing::fresh);
  all.advance(here, {50});
  EXPECT_FALSE(all.find(here, {49}));
  EXPECT_EQ(all.first_executed_from(here, {1}), request_sequence{50});
  all.advance(here, {101});
  EXPECT_EQ(all.bytes(), 0u);
}

// Beside a map that keeps each request by itself: gaps, refusals, late entries, other sessions.
TEST(KnownRequests, AreKnownAsIfEachWereKeptByItself) {
  const auto no = std::make_shared<const reply_cache::cached_reply>(
      reply_cache::cached_reply{message::Outcome::REJECTED, message::Reason::FAILED, "no", {}});
  for (unsigned seed = 1; seed <= 200; ++seed) {
    std::minstd_rand chance{seed};
    executed_requests all;
    std::map<std::uint64_t, std::pair<std::string, std::uint64_t>> each;  // reply, entry
    std::uint64_t first_open = 1, newest = 0, entries = 0;
    for (int step = 0; step < 100; ++step) {
      const auto sequence = chance() % 5 == 0 ? 1 + chance() % (newest + 3) : newest + 1;
      newest = std::max(newest, sequence);
      entries += chance() % 8 == 0 ? 2 : 1;
      const std::string reply = chance() % 6 == 0 ? "other" : "done";
      const bool refused = chance() % 8 == 0;
      if (refused)
        all.record_outcome(here, {sequence}, {no}, now);
      else
        all.record_entry({{{1}, entries}, now, "a", {}, {}, {}},
                         {here, {sequence}, 7, "", request_metadata::reply_info{{1}, reply}});
      if (each[sequence].second == 0)
        each[sequence] = {refused ? "" : reply, refused ? 0 : entries};
      if (chance() % 10 == 0) all.advance(here, {first_open += chance() % 12});
      each.erase(each.begin(), each.lower_bound(first_open));
      std::optional<request_sequence> executed;
      for (auto i = newest + 1; i > 0; --i) {
        const auto found = all.find(here, {i});
        ASSERT_EQ(found.has_value(), each.contains(i)) << "seed " << seed;
        if (found && !found->entry.none()) executed = request_sequence{i};
        ASSERT_EQ(all.first_executed_from(here, {i}), executed) << "seed " << seed;
        if (!found) continue;
        ASSERT_EQ(std::pair(found->reply->body, found->entry.number), each[i]) << "seed " << seed;
      }
    }
  }
}

TEST(KnownRequests, WhatMayHaveBeenForgottenIsRefused) {
  executed_requests all{{.sessions_max = 2}};
  note(all, {here, {1}}, {500});
  note(all, {there, {1}}, {600});
  note(all, {{13}, {1}}, {700});
  EXPECT_EQ(all.sessions(), 2u);
  EXPECT_EQ(all.state_of(here, {1}, {499}), standing::evicted);
  EXPECT_EQ(all.state_of(here, {2}, {501}), standing::fresh)
      << "it is newer than all that is forgotten";
  EXPECT_EQ(all.state_of(there, {1}, {499}), standing::executed);
  all.mark_evicted_until({800});
  EXPECT_EQ(all.state_of({14}, {1}, {800}), standing::evicted);
  EXPECT_EQ(all.state_of({14}, {1}, {801}), standing::fresh);
}

TEST(KnownRequests, AreBoundedInBytes) {
  executed_requests all{{.bytes_max = 10'000, .idempotency_keys_max = 3}};
  for (std::uint64_t i = 1; i <= 100; ++i)
    note(all, {{i}, {1}, std::string(1000, 'x'), {1}, i}, {i});
  EXPECT_LE(all.bytes(), 10'000u);
  EXPECT_EQ(all.state_of({1}, {1}, {1}), standing::evicted);
  EXPECT_EQ(all.state_of({100}, {1}, {100}), standing::executed);
  EXPECT_EQ(all.find_by_idempotency_key(97), nullptr);
  EXPECT_NE(all.find_by_idempotency_key(98), nullptr);
}

TEST(KnownRequests, AreFoundByTheNameThatTheirClientGave) {
  executed_requests all;
  note(all, {here, {1}, "one", {1}, 77, 5});
  ASSERT_NE(all.find_by_idempotency_key(77), nullptr);
  EXPECT_EQ(all.find_by_idempotency_key(77)->fingerprint, 5u);
  all.advance(here, {2});
  EXPECT_EQ(all.find_by_idempotency_key(77)->reply->body, "one") << "a name outlives its session";
}

}  // namespace
}  // namespace understudy::multi_writer
