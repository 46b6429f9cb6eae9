#include "actors/leaderless/standby_requests.hpp"
#include "actors/multi_writer/request_metadata.hpp"

#include <gtest/gtest.h>

#include <utility>
#include <vector>

namespace understudy::leaderless {
namespace {

constexpr session_id session{70};
constexpr time_point start{};

frame batch(std::uint64_t first, std::uint64_t last, std::uint64_t first_open = 1) {
  return make_frame<message::SubmitBatch>({}, [&](message::SubmitBatch::Builder to) {
    to.setSession(session.value);
    to.setFirstPending(first_open);
    auto requests = to.initRequests(static_cast<unsigned>(last - first + 1));
    for (unsigned i = 0; i < requests.size(); ++i) requests[i].setSequence(first + i);
  });
}

class Copies : public testing::Test {
 protected:
  /// The entry of that request is applied here.
  void executed(std::uint64_t sequence) {
    multi_writer::request_metadata made{session, {sequence}};
    made.reply = multi_writer::request_metadata::reply_info{};
    crdt::entry entry;
    entry.id = {{5}, sequence};
    entry.timestamp = {sequence};
    ASSERT_TRUE(known_.record_entry(entry, made));
    executed_.push_back({session, {sequence}});
  }
  std::size_t to_tell() { return copies_.find_containing(std::exchange(executed_, {})).size(); }
  bool keep(const frame& f) { return copies_.add(f, {}, start, known_); }

  standby_requests copies_{100'000};
  multi_writer::executed_requests known_;
  std::vector<multi_writer::executed_requests::request_id> executed_;
};

TEST_F(Copies, AreToldOfWhenTheirEntriesAreHere) {
  keep(batch(1, 3));
  keep(batch(4, 4));
  EXPECT_EQ(to_tell(), 0u);
  executed(1);
  executed(3);  // 2 has only read
  EXPECT_EQ(to_tell(), 1u) << "once for both";
  EXPECT_EQ(to_tell(), 0u);
  executed(4);
  executed(5);
  EXPECT_EQ(to_tell(), 1u);
}

TEST_F(Copies, MayComeAfterTheirEntries) {
  executed(2);
  EXPECT_TRUE(keep(batch(1, 3)));
  EXPECT_FALSE(keep(batch(3, 4)));
  EXPECT_FALSE(keep(batch(1, 1)));
}

// Whoever executes one may be replaced before it has, and be asked again.
TEST_F(Copies, AreFoundByTheirFirstRequest) {
  keep(batch(1, 3));
  EXPECT_TRUE(copies_.find(session, {2}).batch.empty());
  for (int i = 0; i < 2; ++i) EXPECT_FALSE(copies_.find(session, {1}).batch.empty());
}

TEST_F(Copies, EndWithTheirClientsTimeout) {
  keep(batch(1, 1));
  keep(batch(2, 3));
  keep(batch(4, 4, 2));
  EXPECT_TRUE(copies_.find(session, {1}).batch.empty()) << "it has its outcome";
  copies_.add(batch(5, 5, 2), {}, start + duration{9}, known_);
  copies_.evict_before(start + duration{5});
  EXPECT_TRUE(copies_.find(session, {2}).batch.empty());
  EXPECT_FALSE(copies_.find(session, {5}).batch.empty());
}

TEST_F(Copies, HaveABound) {
  standby_requests few{batch(1, 1).size() + 8};
  few.add(batch(1, 1), {}, start, known_);
  few.add(batch(2, 2), {}, start, known_);
  EXPECT_TRUE(few.find(session, {1}).batch.empty()) << "the oldest goes";
  EXPECT_FALSE(few.find(session, {2}).batch.empty());
  executed(9);
  EXPECT_TRUE(few.add(batch(3, 9), {}, start, known_)) << "too large to be kept, and executed";
  EXPECT_TRUE(few.find(session, {3}).batch.empty());
}

}  // namespace
}  // namespace understudy::leaderless
