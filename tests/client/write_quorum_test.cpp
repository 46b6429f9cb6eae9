#include "actors/client/write_quorum.hpp"

#include <gtest/gtest.h>

namespace understudy {
namespace {

constexpr node_id a{1}, b{2}, c{3}, foreign{4};
constexpr request_sequence request{7};

class OwnerDisks : public testing::Test {
 protected:
  OwnerDisks() { disks_.set_replicas({a, b, c}, {}); }
  write_quorum disks_;
};

TEST_F(OwnerDisks, AreCountedOnceEach) {
  EXPECT_FALSE(disks_.record_ack(request, 50, a, 2));
  EXPECT_FALSE(disks_.record_ack(request, 50, a, 2)) << "the answer came twice";
  EXPECT_FALSE(disks_.record_ack(request, 50, foreign, 2));
  EXPECT_EQ(disks_.describe_progress(request), "1 of 2 owners have it on their disks");
  EXPECT_TRUE(disks_.record_ack(request, 50, c, 2));
}

// a and b did not hear each other, and both have executed the request.
TEST_F(OwnerDisks, DoNotAddUpForTwoEntries) {
  EXPECT_FALSE(disks_.record_ack(request, 50, a, 2));
  EXPECT_FALSE(disks_.record_ack(request, 60, b, 2));
  EXPECT_TRUE(disks_.record_ack(request, 60, c, 2));
}

// Started anew, a takes back what nobody else had.
TEST_F(OwnerDisks, CountNoMoreWhenTheirOwnerWasAway) {
  EXPECT_FALSE(disks_.record_ack(request, 50, a, 2));
  disks_.set_replicas({b, c}, {});
  EXPECT_EQ(disks_.describe_progress(request), "");
  disks_.set_replicas({a, b, c}, {});
  EXPECT_FALSE(disks_.record_ack(request, 50, b, 2));
  EXPECT_TRUE(disks_.record_ack(request, 50, a, 2));
}

TEST_F(OwnerDisks, HadWhatWasSentSinceTheyAreThere) {
  const time_point later{std::chrono::seconds{5}};
  disks_.set_replicas({b, c}, later);
  disks_.set_replicas({a, b, c}, later);
  EXPECT_FALSE(disks_.was_serving_at(a, later));
  EXPECT_TRUE(disks_.was_serving_at(a, later + duration{1}));
  EXPECT_TRUE(disks_.was_serving_at(b, later));
  EXPECT_FALSE(disks_.was_serving_at(foreign, later));
}

}  // namespace
}  // namespace understudy
