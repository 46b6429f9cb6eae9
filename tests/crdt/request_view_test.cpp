#include "runtime/crdt/request_view.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>

namespace understudy::crdt {
namespace {

const dot view_first{{1}, 1};
const dot view_second{{1}, 2};

/// x and y, written by one entry.
record_store two_records() {
  record_store made;
  const entry first{view_first,
                    {1},
                    "a",
                    {},
                    {{change_kind::put, "x", "1", {}}, {change_kind::put, "y", "2", {}}},
                    {}};
  EXPECT_TRUE(made.apply(first));
  return made;
}

std::map<std::string, std::string> shown_by(record_view& view) {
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

using shown_records = std::map<std::string, std::string>;

TEST(RequestView, ShowsWhatItsRequestChangedAndLeavesTheRecords) {
  const auto all = two_records();
  request_view view{all, 7};
  EXPECT_FALSE(view.has_changes());
  view.put("x", "changed");
  view.put("z", "new");
  view.erase("y");
  view.erase("not there");
  EXPECT_EQ(shown_by(view), (shown_records{{"x", "changed"}, {"z", "new"}}));
  EXPECT_EQ(view.changes(view_second).size(), 3u);
  view.clear();
  view.put("y", "again");
  EXPECT_EQ(shown_by(view), (shown_records{{"y", "again"}}));
  request_view other{all, 7};
  EXPECT_EQ(shown_by(other), (shown_records{{"x", "1"}, {"y", "2"}}));
}

TEST(RequestView, NamesOnceForEachRecordWhatItsChangeWasBuiltOn) {
  const auto all = two_records();
  request_view view{all, 7};
  view.put("x", "a");
  view.put("x", "b");
  view.put("z", "c");
  view.erase("y");
  const auto told = view.changes(view_second);
  ASSERT_EQ(told.size(), 3u);
  EXPECT_EQ(told[0].value, "b");
  EXPECT_EQ(told[0].base, view_first);
  EXPECT_EQ(told[1].base, dot{});
  EXPECT_EQ(told[2].kind, change_kind::erase);
  EXPECT_EQ(told[2].base, view_first);
  view.clear();
  view.put("y", "d");
  const auto fresh = view.changes(view_second);
  ASSERT_EQ(fresh.size(), 2u);
  EXPECT_EQ(fresh[0].kind, change_kind::clear);
  EXPECT_EQ(fresh[1].key, "y");
}

TEST(RequestView, MarksChangeWithTheRecords) {
  auto all = two_records();
  const auto mark = [&](std::string_view key) { return request_view{all, 7}.revision(key); };
  const auto x = mark("x");
  const auto y = mark("y");
  const auto none = mark("none");
  EXPECT_EQ(mark("x"), x);
  EXPECT_EQ(mark("none"), none);
  entry next{view_second, {2}, "a", all.applied(), {{change_kind::put, "x", "1", view_first}}, {}};
  EXPECT_TRUE(all.apply(next));
  EXPECT_NE(mark("x"), x);
  EXPECT_EQ(mark("y"), y);
  EXPECT_NE(mark("none"), none);
}

}  // namespace
}  // namespace understudy::crdt
