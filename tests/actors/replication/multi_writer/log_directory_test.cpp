#include "actors/replication/multi_writer/storage/log_directory.hpp"

#include <gtest/gtest.h>

namespace understudy::multi_writer {
namespace {

constexpr crdt::origin_id from_a{1}, from_b{2};

crdt::version_vector vector_of(std::initializer_list<crdt::dot> entries) {
  crdt::version_vector made;
  for (const auto& each : entries) made.advance_to(each);
  return made;
}

TEST(LogDirectory, TheCompactedVectorCoversRemovedEntries) {
  log_directory log;
  log.start_at({1});
  log.push({from_a, 1, 4});
  log.push({from_b, 1, 2});
  log.push({from_a, 5, 6});
  EXPECT_TRUE(log.compacted_vector().empty()) << "an empty replica needs no snapshot";
  log.compact_before({2});
  EXPECT_EQ(log.compacted_vector(), vector_of({{from_a, 4}}));
  EXPECT_EQ(log.vector_before({3}), vector_of({{from_a, 4}, {from_b, 2}}));
  EXPECT_EQ(log.first(), log_index{2});
  EXPECT_EQ(log.at({3}).last, 6u);
  log.compact_before({4});
  EXPECT_EQ(log.compacted_vector(), vector_of({{from_a, 6}, {from_b, 2}}));
}

// After a restart, the log may start in the middle of an origin's entries.
TEST(LogDirectory, EntriesThatWereNeverLoggedCountAsCompacted) {
  log_directory log;
  log.start_at({7});
  log.push({from_a, 5, 6});
  EXPECT_EQ(log.compacted_vector(), vector_of({{from_a, 4}}));
  log.push({});  // A snapshot chunk.
  log.skip_to(vector_of({{from_a, 6}, {from_b, 9}}));
  EXPECT_EQ(log.compacted_vector(), vector_of({{from_a, 4}, {from_b, 9}}));
  log.push({from_b, 10, 10});
  EXPECT_EQ(log.compacted_vector(), vector_of({{from_a, 4}, {from_b, 9}}))
      << "the entry directly follows the snapshot";
  EXPECT_EQ(log.last(), log_index{9});
}

TEST(LogDirectory, CountsTheBytesThatAPeerLacks) {
  log_directory log;
  log.start_at({1});
  log.push({from_a, 1, 4}, 100);
  log.push({from_b, 1, 2}, 10);
  log.push({from_a, 5, 6}, 50);
  EXPECT_EQ(log.bytes_not_covered_by({}), 160u);
  EXPECT_EQ(log.bytes_not_covered_by(vector_of({{from_a, 4}})), 60u);
  EXPECT_EQ(log.bytes_not_covered_by(vector_of({{from_a, 5}, {from_b, 2}})), 50u)
      << "a partly covered batch counts in full";
  log.compact_before({3});
  EXPECT_EQ(log.bytes_not_covered_by({}), 50u);
  EXPECT_EQ(log.bytes_not_covered_by(vector_of({{from_a, 6}, {from_b, 2}})), 0u);
}

}  // namespace
}  // namespace understudy::multi_writer
