// Unit tests for request_view, which buffers the changes of one request on top of a CRDT record
// store.
#include "actors/replication/multi_writer/crdt/request_view.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>

namespace understudy::crdt {
namespace {

const dot view_first{{1}, 1};
const dot view_second{{1}, 2};

/// Returns a store with the records x and y, both written by one entry.
record_store two_records() {
  record_store store;
  const entry first{view_first,
                    {1},
                    "a",
                    {},
                    {{change_kind::put, "x", "1", {}}, {change_kind::put, "y", "2", {}}},
                    {}};
  EXPECT_TRUE(store.apply(first));
  return store;
}

std::map<std::string, std::string> scan_visible_records(record_view& view) {
  std::map<std::string, std::string> all;
  std::uint32_t next = 0;
  do {
    scan_budget budget;
    next = view.scan(next, budget, [&](std::string_view key, std::string_view value) {
      EXPECT_TRUE(all.emplace(key, value).second) << key;
    });
  } while (next != 0);
  EXPECT_EQ(all.size(), view.size());
  return all;
}

using visible_records = std::map<std::string, std::string>;

TEST(RequestView, ReadsItsOwnWritesWithoutChangingTheStore) {
  const auto all = two_records();
  request_view view{all, 7};
  EXPECT_FALSE(view.has_changes());
  view.put("x", "changed");
  view.put("z", "new");
  view.erase("y");
  view.erase("not there");
  EXPECT_EQ(scan_visible_records(view), (visible_records{{"x", "changed"}, {"z", "new"}}));
  EXPECT_EQ(view.changes(view_second).size(), 3u);
  view.clear();
  view.put("y", "again");
  EXPECT_EQ(scan_visible_records(view), (visible_records{{"y", "again"}}));
  request_view other{all, 7};
  EXPECT_EQ(scan_visible_records(other), (visible_records{{"x", "1"}, {"y", "2"}}));
}

TEST(RequestView, EmitsOneChangePerRecordWithItsBaseVersion) {
  const auto all = two_records();
  request_view view{all, 7};
  view.put("x", "a");
  view.put("x", "b");
  view.put("z", "c");
  view.erase("y");
  const auto emitted = view.changes(view_second);
  ASSERT_EQ(emitted.size(), 3u);
  EXPECT_EQ(emitted[0].value, "b");
  EXPECT_EQ(emitted[0].base, view_first);
  EXPECT_EQ(emitted[1].base, dot{});
  EXPECT_EQ(emitted[2].kind, change_kind::erase);
  EXPECT_EQ(emitted[2].base, view_first);
  view.clear();
  view.put("y", "d");
  const auto fresh = view.changes(view_second);
  ASSERT_EQ(fresh.size(), 2u);
  EXPECT_EQ(fresh[0].kind, change_kind::clear);
  EXPECT_EQ(fresh[1].key, "y");
}

TEST(RequestView, RevisionChangesWhenTheRecordChanges) {
  auto all = two_records();
  const auto revision_of = [&](std::string_view key) { return request_view{all, 7}.revision(key); };
  const auto x = revision_of("x");
  const auto y = revision_of("y");
  const auto none = revision_of("none");
  EXPECT_EQ(revision_of("x"), x);
  EXPECT_EQ(revision_of("none"), none);
  entry next{view_second, {2}, "a", all.applied(), {{change_kind::put, "x", "1", view_first}}, {}};
  EXPECT_TRUE(all.apply(next));
  EXPECT_NE(revision_of("x"), x);
  EXPECT_EQ(revision_of("y"), y);
  EXPECT_EQ(revision_of("none"), none);
}

TEST(RequestView, RevisionOfAnAbsentKeyChangesOnlyIfTheKeyIsWritten) {
  auto all = two_records();
  const auto revision = [&] { return request_view{all, 7}.revision("new"); };
  const auto apply = [&](change_kind kind, std::string_view key) {
    const dot id{{1}, all.applied()[{1}] + 1};
    EXPECT_TRUE(all.apply({id, {id.number}, "a", all.applied(), {{kind, key, {}, {}}}, {}}));
  };
  for (const auto removal : {change_kind::erase, change_kind::clear}) {
    const auto before = revision();
    apply(change_kind::put, "other");
    apply(change_kind::erase, "other");
    EXPECT_EQ(revision(), before);
    apply(change_kind::put, "new");
    apply(removal, "new");
    EXPECT_NE(revision(), before);
  }
}

}  // namespace
}  // namespace understudy::crdt
