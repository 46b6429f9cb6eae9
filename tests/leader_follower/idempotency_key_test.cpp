// Requests that have a name are executed once; marks tell whether a record has changed.
#include "tests/leader_follower/execution_fixture.hpp"

#include <algorithm>
#include <map>
#include <set>

namespace understudy {
namespace {

// A client that got no answer asks another node, which has a session of its own.
TEST_F(Execution, ANamedRequestIsExecutedOnceWhateverItsSession) {
  const auto one = open();
  const auto other = open();
  once = 77;
  EXPECT_EQ(text(write_if_absent(one, 1, 5)), "done 5");
  EXPECT_EQ(text(write_if_absent(other, 1, 5)), "done 5") << "in the same turn";
  end_turn(false);
  once = 0;
  EXPECT_EQ(text(erase(one, 2)), "done 0");
  once = 77;
  const auto again = write_if_absent(other, 2, 5);
  EXPECT_EQ(text(again), "done 5") << "before its commit";
  EXPECT_EQ(again.index, next()) << "for which its answer waits";
  end_turn(true);
  EXPECT_EQ(text(write_if_absent(other, 3, 5)), "done 5") << "after it";
  EXPECT_FALSE(store.state->get("x").has_value()) << "it was not executed anew";
  once = 78;
  EXPECT_EQ(text(write_if_absent(other, 4, 5)), "done 5");
  end_turn(true);
  EXPECT_TRUE(store.state->get("x").has_value()) << "another name is another request";
}

TEST_F(Execution, ANameThatAnotherRequestHasIsRefused) {
  const auto session = open();
  once = 77;
  EXPECT_EQ(text(write(session, 1, 5)), "done 5");
  EXPECT_EQ(text(write(session, 2, 6)),
            "rejected " + std::to_string(static_cast<int>(message::Reason::MALFORMED)));
  EXPECT_EQ(text(write(session, 3, 5)), "done 5");
}

// A read may be executed as often as it comes; what was refused was not executed.
TEST_F(Execution, ANameIsTakenOnlyByWhatWasExecutedAndMayChangeSomething) {
  const auto session = open();
  end_turn(true);
  once = 77;
  EXPECT_EQ(text(read(session, 1)), "done 0");
  EXPECT_TRUE(now->empty());
  EXPECT_EQ(text(write(session, 2, 5, 1, {.disk_full = true})),
            "rejected " + std::to_string(static_cast<int>(message::Reason::DISK_FULL)));
  EXPECT_EQ(text(write(session, 3, 5)), "done 5");
}

TEST(SessionTable, NamesLeaveTheSessionsOfClientsAlone) {
  client_sessions table{1};
  const session_id client{5};
  table.open_or_advance(client, {1}, {1});
  const auto name = [](std::uint64_t i) { return idempotency_session(i); };
  for (std::uint64_t i = 1; i <= client_sessions::idempotency_keys_max + 1; ++i) {
    table.open_or_advance(name(i), {1}, {i + 1});
    table.record(name(i), {1}, "reply", {i + 1});
  }
  EXPECT_TRUE(table.contains(client));
  EXPECT_FALSE(table.contains(name(1))) << "the oldest goes";
  EXPECT_TRUE(table.contains(name(2)));
  const std::string large(client_sessions::idempotency_bytes_max, 'x');
  table.open_or_advance(name(1), {1}, {100'000});
  table.record(name(1), {1}, large, {100'000});
  EXPECT_NE(table.find(name(1), {1}), nullptr) << "the newest is kept, however large";
  EXPECT_EQ(table.size(), 2u);
  std::string saved;
  table.save(saved);
  client_sessions loaded{1};
  ASSERT_TRUE(loaded.load(saved));
  loaded.open_or_advance(name(2), {1}, {100'001});
  EXPECT_EQ(loaded.size(), 3u) << "its reply has no bytes yet";
  loaded.record(name(2), {1}, "reply", {100'001});
  EXPECT_EQ(loaded.size(), 2u);
  EXPECT_NE(loaded.find(name(2), {1}), nullptr);
}

TEST_F(Execution, AMarkHoldsUntilItsRecordIsChanged) {
  const auto mark = [this] { return request_view{*ahead, 0}.revision("x"); };
  auto session = open();
  const auto absent = mark();
  EXPECT_NE(absent, 0u);
  EXPECT_EQ(mark(), absent);
  write(session, 1, 5);
  const auto five = mark();
  EXPECT_NE(five, absent);
  end_turn(true);
  read(session, 2);
  EXPECT_EQ(mark(), five) << "a commit and a read change nothing";
  write(session, 3, 6);
  write(session, 4, 5);
  EXPECT_NE(mark(), five) << "the same value again is a change";
  erase(session, 5);
  EXPECT_NE(mark(), absent) << "so is the same absence";
}

TEST_F(Execution, ClearingChangesTheRecordsThatThereAre) {
  const auto mark = [this](const char* key) { return request_view{*ahead, 0}.revision(key); };
  write(open(), 1, 5);
  const auto there = mark("x");
  const auto absent = mark("y");
  request_view clears{*ahead, 0};
  clears.clear();
  for (auto& c : clears.take_changes()) ahead->add(c, {2});
  EXPECT_NE(mark("x"), there);
  EXPECT_EQ(mark("y"), absent);
}

TEST_F(Execution, AMarkOfAnotherLeaderDoesNotHold) {
  const auto before = request_view{*ahead, 0}.revision("x");
  store.log->store_vote({store.epoch().next(), {}}, [] {});
  uncommitted_state next_leader{store};
  EXPECT_NE(request_view(next_leader, 0).revision("x"), before);
}

TEST_F(Execution, ARequestSeesNoMarkOfWhatItChangedItself) {
  request_view t{*ahead, 0};
  t.put("x", "1");
  EXPECT_EQ(t.revision("x"), 0u);
}

TEST(RecordMarks, AreBoundedAndLiveForAtLeastSoManyOthers) {
  constexpr std::size_t kept = 100;
  record_revisions marks{{1}, kept};
  const auto first = marks.revision("x", true);
  for (std::size_t i = 1; i < kept; ++i) marks.revision(std::to_string(i), true);
  EXPECT_EQ(marks.revision("x", true), first);
  for (std::size_t i = 0; i < 10 * kept; ++i) marks.revision("other " + std::to_string(i), true);
  EXPECT_NE(marks.revision("x", true), first);
}

}  // namespace
}  // namespace understudy
