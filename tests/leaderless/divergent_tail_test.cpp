#include "actors/leaderless/divergent_tail.hpp"

#include <gtest/gtest.h>

namespace understudy::leaderless {
namespace {

constexpr crdt::origin_id own{1}, other{2};

crdt::version_vector having(std::initializer_list<crdt::dot> entries) {
  crdt::version_vector made;
  for (const auto& each : entries) made.advance_to(each);
  return made;
}

class Tail : public testing::Test {
 protected:
  /// a's log: its entries 1 to 4 in two bundles, then one of b, then its entry 5.
  void SetUp() override {
    log_.start_at({1});
    log_.push({own, 1, 2});
    log_.push({own, 3, 4});
    log_.push({other, 1, 1});
    log_.push({own, 5, 5});
  }
  log_index cut(const std::vector<crdt::version_vector>& others, log_index told_before = {}) const {
    return first_divergent_index(log_, {{4}, told_before}, others);
  }

  multi_writer::log_directory log_;
};

TEST_F(Tail, IsTakenBackWhenAllOthersHaveGoneOnWithoutIt) {
  EXPECT_EQ(cut({having({{own, 4}, {other, 1}}), having({{own, 2}, {other, 3}})}), log_index{4});
  EXPECT_EQ(cut({having({{own, 2}, {other, 1}}), having({{own, 2}})}), log_index{2});
}

TEST_F(Tail, StaysWhenOneHasItOrAClientMayHaveBeenTold) {
  EXPECT_EQ(cut({having({{own, 5}, {other, 1}}), having({{own, 2}})}), log_index{});
  EXPECT_EQ(cut({having({{own, 4}, {other, 1}}), having({})}, {4}), log_index{});
  EXPECT_EQ(cut({}), log_index{}) << "there is no other owner";
}

// Cutting would take along what nobody else could give back.
TEST_F(Tail, StaysWhenSomethingElseBehindItIsOnlyHere) {
  EXPECT_EQ(cut({having({{own, 2}}), having({{own, 2}})}), log_index{});
  EXPECT_EQ(cut({having({{own, 4}}), having({{own, 4}})}), log_index{4});
}

}  // namespace
}  // namespace understudy::leaderless
