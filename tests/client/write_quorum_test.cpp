// Unit tests for `write_quorum`, which counts the write acknowledgements of leaderless replicas for
// a coordinating client.
#include "actors/client/write_quorum.hpp"

#include <gtest/gtest.h>

namespace understudy {
namespace {

constexpr node_id a{1}, b{2}, c{3}, foreign{4};
constexpr request_sequence request{7};

class WriteQuorum : public testing::Test {
 protected:
  WriteQuorum() { quorum_.set_replicas({a, b, c}, {}); }
  write_quorum quorum_;
};

TEST_F(WriteQuorum, CountsEachReplicaOnce) {
  EXPECT_FALSE(quorum_.record_ack(request, 50, a, 2));
  EXPECT_FALSE(quorum_.record_ack(request, 50, a, 2)) << "a duplicate acknowledgement";
  EXPECT_FALSE(quorum_.record_ack(request, 50, foreign, 2));
  EXPECT_EQ(quorum_.describe_progress(request), "1 of 2 replicas have stored the write");
  EXPECT_TRUE(quorum_.record_ack(request, 50, c, 2));
}

// Replicas a and b could not reach each other, and each has executed the request with a separate
// log entry.
TEST_F(WriteQuorum, DoesNotCombineAcksOfDifferentEntries) {
  EXPECT_FALSE(quorum_.record_ack(request, 50, a, 2));
  EXPECT_FALSE(quorum_.record_ack(request, 60, b, 2));
  EXPECT_TRUE(quorum_.record_ack(request, 60, c, 2));
}

// After a restart, replica a may truncate an entry that no other replica has stored.
TEST_F(WriteQuorum, DropsAcksOfReplicaThatStoppedServing) {
  EXPECT_FALSE(quorum_.record_ack(request, 50, a, 2));
  quorum_.set_replicas({b, c}, {});
  EXPECT_EQ(quorum_.describe_progress(request), "");
  quorum_.set_replicas({a, b, c}, {});
  EXPECT_FALSE(quorum_.record_ack(request, 50, b, 2));
  EXPECT_TRUE(quorum_.record_ack(request, 50, a, 2));
}

TEST_F(WriteQuorum, TracksSinceWhenEachReplicaIsServing) {
  const time_point later{std::chrono::seconds{5}};
  quorum_.set_replicas({b, c}, later);
  quorum_.set_replicas({a, b, c}, later);
  EXPECT_FALSE(quorum_.was_serving_at(a, later));
  EXPECT_TRUE(quorum_.was_serving_at(a, later + duration{1}));
  EXPECT_TRUE(quorum_.was_serving_at(b, later));
  EXPECT_FALSE(quorum_.was_serving_at(foreign, later));
}

}  // namespace
}  // namespace understudy
