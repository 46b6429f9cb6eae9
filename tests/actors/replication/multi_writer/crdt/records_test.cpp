// Unit tests for the CRDT record store: last-write-wins ordering, causal delivery, conflict reports
// and snapshot chunks.
#include "actors/replication/multi_writer/crdt/records.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace understudy::crdt {
namespace {

/// A replica that accepts writes. The replica represents one incarnation of a node.
struct writing_node {
  std::string name;
  origin_id origin;
  crdt::record_store records = {};
  hybrid_clock clock = {};
  std::vector<conflict> conflicts = {};
  std::vector<std::unique_ptr<std::string>> log = {};  ///< One batch per entry.

  void write(std::int64_t now_ms, std::vector<change> changes) {
    entry created{{origin, records.applied()[origin] + 1}, {}, name, records.applied(), {}, {}};
    clock.observe(records.latest_timestamp());
    created.timestamp = clock.next(now_ms);
    for (auto each : changes) {
      if (each.kind != change_kind::clear) each.base = records.get(each.key).id;
      created.changes.push_back(each);
    }
    log.push_back(std::make_unique<std::string>());
    entry_batch_writer{*log.back()}.add(created);
    const auto done = records.apply(created, &conflicts);
    ASSERT_TRUE(done && *done == apply_outcome::applied);
    EXPECT_THAT(conflicts, testing::IsEmpty());
  }
  void put(std::int64_t now_ms, std::string_view key, std::string_view value) {
    write(now_ms, {{change_kind::put, key, value, {}}});
  }
  void erase(std::int64_t now_ms, std::string_view key) {
    write(now_ms, {{change_kind::erase, key, {}, {}}});
  }
  std::vector<apply_outcome> sync_from(const writing_node& other) {
    std::vector<apply_outcome> outcomes;
    for (const auto& batch : other.log) {
      entry read;
      EXPECT_TRUE(*entry_batch_reader{*batch}.next(read));
      const auto done = records.apply(read, &conflicts);
      EXPECT_TRUE(done);
      outcomes.push_back(*done);
    }
    return outcomes;
  }
  std::string value_of(std::string_view key) const {
    const auto found = records.get(key);
    return found.value ? std::string{*found.value} : "nil";
  }
};

writing_node node_a() {
  return {"a", {1}};
}
writing_node node_b() {
  return {"b", {2}};
}

TEST(Records, NewestConcurrentVersionWins) {
  auto a = node_a();
  auto b = node_b();
  a.put(2, "k", "of a");
  b.put(1, "k", "of b");
  a.sync_from(b);
  b.sync_from(a);
  EXPECT_EQ(a.value_of("k"), "of a");
  EXPECT_EQ(b.value_of("k"), "of a");
  EXPECT_EQ(a.records.siblings_of("k").size(), 2u);
  ASSERT_EQ(b.conflicts.size(), 1u);
  EXPECT_EQ(b.conflicts[0].kind, conflict_kind::created_both);
  EXPECT_EQ(b.conflicts[0].existing, (dot{{2}, 1}));
}

TEST(Records, HigherNodeNameWinsOnEqualTimestamps) {
  auto a = node_a();
  auto b = node_b();
  a.put(1, "k", "of a");
  b.put(1, "k", "of b");
  a.sync_from(b);
  EXPECT_EQ(a.value_of("k"), "of b");
}

TEST(Records, WriteReplacesObservedVersionsDespiteClockSkew) {
  auto a = node_a();
  auto b = node_b();
  a.put(1000, "k", "first");
  b.sync_from(a);
  b.put(1, "k", "second");
  a.sync_from(b);
  EXPECT_EQ(a.value_of("k"), "second");
  EXPECT_EQ(a.records.siblings_of("k").size(), 1u);
  EXPECT_THAT(a.conflicts, testing::IsEmpty());
}

TEST(Records, ConcurrentWriteSurvivesAnErase) {
  auto a = node_a();
  auto b = node_b();
  a.put(1, "k", "old");
  b.sync_from(a);
  a.put(2, "k", "new");
  b.erase(3, "k");
  EXPECT_EQ(b.value_of("k"), "nil");
  a.sync_from(b);
  b.sync_from(a);
  EXPECT_EQ(a.value_of("k"), "new");
  EXPECT_EQ(b.value_of("k"), "new");
  ASSERT_EQ(a.conflicts.size(), 1u);
  EXPECT_EQ(a.conflicts[0].kind, conflict_kind::erased_updated);
  ASSERT_EQ(b.conflicts.size(), 1u);
  EXPECT_EQ(b.conflicts[0].kind, conflict_kind::erased_updated);
  EXPECT_TRUE(b.conflicts[0].existing.none());
}

TEST(Records, ConcurrentErasesDoNotConflict) {
  auto a = node_a();
  auto b = node_b();
  a.put(1, "k", "old");
  b.sync_from(a);
  a.erase(2, "k");
  b.erase(3, "k");
  a.sync_from(b);
  b.sync_from(a);
  EXPECT_THAT(a.conflicts, testing::IsEmpty());
  EXPECT_THAT(b.conflicts, testing::IsEmpty());
}

TEST(Records, ClearRemovesOnlyObservedVersions) {
  auto a = node_a();
  auto b = node_b();
  a.put(1, "old", "1");
  b.sync_from(a);
  a.put(2, "new", "2");
  b.write(3, {{change_kind::clear, {}, {}, {}}, {change_kind::put, "after", "3", {}}});
  a.sync_from(b);
  b.sync_from(a);
  for (const auto* each : {&a, &b}) {
    EXPECT_EQ(each->value_of("old"), "nil");
    EXPECT_EQ(each->value_of("new"), "2");
    EXPECT_EQ(each->value_of("after"), "3");
    EXPECT_EQ(each->records.size(), 2u);
  }
}

TEST(Records, ReportAConflictBetweenAClearAndAConcurrentWrite) {
  auto a = node_a();
  auto b = node_b();
  a.put(1, "k", "old");
  b.sync_from(a);
  a.write(2, {{change_kind::clear, {}, {}, {}}});
  b.put(3, "k", "new");
  a.sync_from(b);
  b.sync_from(a);
  for (const auto* each : {&a, &b}) {
    EXPECT_EQ(each->value_of("k"), "new");
    ASSERT_EQ(each->conflicts.size(), 1u);
    EXPECT_EQ(each->conflicts[0].kind, conflict_kind::cleared_updated);
  }
}

TEST(Records, ApplyEntriesInCausalOrderExactlyOnce) {
  auto a = node_a();
  auto b = node_b();
  auto c = writing_node{"c", {3}};
  a.put(1, "k", "1");
  b.sync_from(a);
  b.put(2, "k", "2");
  EXPECT_THAT(c.sync_from(b), testing::ElementsAre(apply_outcome::missing_dependencies));
  EXPECT_EQ(c.value_of("k"), "nil");
  EXPECT_THAT(c.sync_from(a), testing::ElementsAre(apply_outcome::applied));
  EXPECT_THAT(c.sync_from(b), testing::ElementsAre(apply_outcome::applied));
  EXPECT_THAT(c.sync_from(b), testing::ElementsAre(apply_outcome::duplicate));
  EXPECT_EQ(c.value_of("k"), "2");
}

TEST(Records, RejectAnOriginThatTwoNodesUse) {
  auto a = node_a();
  a.put(1, "k", "1");
  const entry other{{{1}, 2}, {9}, "x", a.records.applied(), {}, {}};
  const auto done = a.records.apply(other);
  ASSERT_FALSE(done);
  EXPECT_EQ(done.error().code, errc::corrupted);
}

TEST(Records, ReportConflictsWhenMergingASnapshotChunk) {
  auto a = node_a();
  auto b = node_b();
  a.put(1, "k", "old");
  a.put(1, "same", "1");
  b.sync_from(a);
  a.put(2, "k", "of a");
  b.put(3, "k", "of b");
  a.put(4, "only here", "1");
  scan_budget budget;
  std::string chunk;
  EXPECT_EQ(b.records.write_chunk(0, 1 << 20, budget, chunk), 0u);
  std::vector<conflict> found_conflicts;
  ASSERT_TRUE(a.records.merge_chunk(chunk, &found_conflicts));
  EXPECT_EQ(a.value_of("k"), "of b");
  ASSERT_EQ(found_conflicts.size(), 1u);
  EXPECT_EQ(found_conflicts[0].key, "k");
  EXPECT_EQ(found_conflicts[0].existing, (dot{{1}, 3}));
  ASSERT_TRUE(a.records.merge_chunk(chunk, &found_conflicts));
  EXPECT_EQ(found_conflicts.size(), 1u);
}

// Each incarnation of a writing node is a new origin. The store's origin table holds 65,520
// origins. After a full snapshot scan, the store reuses the table entries of origins without
// surviving versions.
TEST(Records, ReuseOriginTableEntriesAfterASnapshotScan) {
  record_store all;
  const auto copy = [&] {
    std::string chunk;
    scan_budget budget;
    EXPECT_EQ(all.write_chunk(0, 1 << 20, budget, chunk), 0u);
  };
  const auto write = [&](std::uint64_t origin, const change& created) {
    return static_cast<bool>(all.apply({{{origin}, 1}, {origin}, "a", {}, {created}, {}}));
  };
  ASSERT_TRUE(write(1, {change_kind::put, "kept", "1", {}}));
  for (std::uint64_t i = 2; i < 70'000; ++i) {
    ASSERT_TRUE(write(i, {change_kind::erase, "x", {}, {}})) << i;
    if (i % 30'000 == 0) copy();
  }
  EXPECT_EQ(all.get("kept").id, (dot{{1}, 1}));
  record_store full;
  std::uint64_t i = 1;
  while (full.apply({{{i}, 1}, {i}, "a", {}, {{change_kind::erase, "x", {}, {}}}, {}})) ++i;
  EXPECT_GT(i, 65'000u);
}

TEST(Records, RejectATruncatedSnapshotChunk) {
  auto a = node_a();
  for (int i = 0; i < 20; ++i) a.put(i, std::to_string(i), "some value");
  scan_budget budget;
  std::string chunk;
  EXPECT_EQ(a.records.write_chunk(0, 1 << 20, budget, chunk), 0u);
  for (std::size_t size = 0; size < chunk.size(); ++size) {
    record_store fresh;
    const std::vector<char> part{chunk.begin(), chunk.begin() + static_cast<std::ptrdiff_t>(size)};
    EXPECT_FALSE(fresh.merge_chunk({part.data(), part.size()})) << size;
    EXPECT_EQ(fresh.size(), 0u);
    EXPECT_TRUE(fresh.applied().empty());
  }
  record_store fresh;
  EXPECT_TRUE(fresh.merge_chunk(chunk));
  EXPECT_EQ(fresh.size(), 20u);
  EXPECT_EQ(fresh.applied(), a.records.applied());
}

}  // namespace
}  // namespace understudy::crdt
