// What handlers see and change where records merge, as a user declares it.
#include "runtime/crdt/request_view.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>
#include <deque>
#include <limits>

#include "tests/crdt/merges.capnp.h"

namespace understudy::crdt {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

/// Two replicas of one service.
class two_leaders {
 public:
  explicit two_leaders(const service& s, conflict_policy conflicts = conflict_policy::newest)
      : plans_(*merge_plans::from_service(s, conflicts)) {}

  /// Runs a handler at one of them: change(record).
  template <class T, class F>
  void at(int which, F&& change) {
    auto& one = nodes_[which];
    request_view view{one.records, now_ms, {}, plans_};
    record<T> target{view, "k"};
    change(target);
    target.flush();
    if (!view.has_changes()) return;
    const dot id{one.origin, one.records.applied()[one.origin] + 1};
    one.clock.observe(one.records.latest_timestamp());
    const entry made{id, one.clock.next(++time_), one.name, one.records.applied(), view.changes(id),
                     {}};
    last_settles = made.changes.front().resolves_siblings;
    last_effects = effects_of(made.changes.front());
    bundles_.emplace_back();
    entry_batch_writer{bundles_.back()}.add(made);
    take(one, bundles_.back());
  }
  void sync() {
    for (auto& one : nodes_)
      for (const auto& each : bundles_) take(one, each);
  }

  std::int64_t now_ms = 0;
  bool last_settles = false;
  std::vector<write_effect> last_effects = {};

 private:
  struct node {
    std::string name;
    origin_id origin;
    crdt::record_store records = {};
    hybrid_clock clock = {};
  };
  static void take(node& at, const std::string& bundle) {
    entry read;
    ASSERT_TRUE(*entry_batch_reader{bundle}.next(read));
    ASSERT_TRUE(at.records.apply(read));
  }

  merge_plans plans_;
  std::array<node, 2> nodes_{node{"a", {1}}, node{"b", {2}}};
  std::deque<std::string> bundles_;
  std::int64_t time_ = 0;
};

template <class T>
service keeping() {
  service s{"some"};
  s.kind<T>("");
  return s;
}

TEST(Merging, AHandlersDifferenceIsAnAddition) {
  two_leaders both{keeping<merges::Article>()};
  const auto raise = [](auto& article) { article.edit().setReads(article.read().getReads() + 2); };
  both.at<merges::Article>(0, [](auto& article) { article.edit().setReads(5); });
  both.sync();
  both.at<merges::Article>(0, raise);
  both.at<merges::Article>(1, raise);
  both.sync();
  for (const int each : {0, 1})
    both.at<merges::Article>(each, [](auto& article) { EXPECT_EQ(article.read().getReads(), 9); });
}

// Both add, and 64 bits do not hold the sum. Whoever subtracts then gets what it was told.
TEST(Merging, ACounterStopsAtTheLargestNumber) {
  constexpr auto most = std::numeric_limits<std::int64_t>::max();
  two_leaders both{keeping<merges::Article>()};
  const auto add = [&](int at, std::int64_t amount) {
    both.at<merges::Article>(
        at, [&](auto& article) { article.edit().setReads(article.read().getReads() + amount); });
  };
  const auto expect = [&](std::int64_t reads) {
    both.sync();
    for (const int each : {0, 1})
      both.at<merges::Article>(each,
                               [&](auto& article) { EXPECT_EQ(article.read().getReads(), reads); });
  };
  add(0, most - 5);
  both.sync();
  add(0, 3);
  add(1, 4);
  expect(most);
  add(1, -1);
  expect(most - 1);
  add(0, -most);
  expect(-1);
}

TEST(Merging, AWriteTellsWhichPartsOfItsRecordItChanged) {
  two_leaders both{keeping<merges::Article>()};
  const auto parts = [&](auto change) {
    both.at<merges::Article>(0, [&](auto& article) { change(article.edit()); });
    std::vector<std::string> all;
    for (const auto& each : both.last_effects) all.push_back(each.path);
    return all;
  };
  const auto made = parts([](auto article) { article.setTitle("1"); });
  const auto title = parts([](auto article) { article.setTitle("2"); });
  const auto author = parts([](auto article) { article.setAuthor("3"); });
  const auto note = parts([](auto article) { article.initNotes(1)[0].setText("4"); });
  for (const auto* each : {&made, &title, &author, &note}) ASSERT_EQ(each->size(), 1u);
  EXPECT_TRUE(paths_overlap(made[0], title[0])) << "it wrote all fields";
  EXPECT_TRUE(paths_overlap(title[0], title[0]));
  EXPECT_FALSE(paths_overlap(title[0], author[0]));
  EXPECT_FALSE(paths_overlap(note[0], made[0]));
  EXPECT_TRUE(parts([](auto article) { article.setReads(7); }).empty()) << "it added";
}

TEST(Merging, AServicesFunctionIsGivenAllVersionsTheNewestFirst) {
  auto s = keeping<merges::Plain>();
  s.merge<merges::Plain>(
      [](const std::vector<merges::Plain::Reader>& all, merges::Plain::Builder merged) {
        std::string text;
        for (const auto each : all) text += each.getText().cStr();
        merged.setText(text);
      });
  two_leaders both{s};
  both.at<merges::Plain>(0, [](auto& plain) { plain.edit().setText("1"); });
  both.at<merges::Plain>(1, [](auto& plain) { plain.edit().setText("2"); });
  both.sync();
  for (const int each : {0, 1})
    both.at<merges::Plain>(each,
                           [](auto& plain) { EXPECT_STREQ(plain.read().getText().cStr(), "21"); });
  both.at<merges::Plain>(0, [](auto& plain) { plain.edit().setText("3"); });
  EXPECT_TRUE(both.last_settles);
}

std::vector<std::string> texts_of(record<merges::Plain>& of) {
  std::vector<std::string> all;
  for (const auto each : of.siblings()) all.emplace_back(each.getText().cStr());
  return all;
}

void write_at_both(two_leaders& both) {
  both.at<merges::Plain>(0, [](auto& plain) { plain.edit().setText("1"); });
  both.at<merges::Plain>(1, [](auto& plain) { plain.edit().setText("2"); });
  both.sync();
}

TEST(Merging, SiblingsAreShownToWhoAsksAndSettledByWriting) {
  two_leaders both{keeping<merges::Plain>(), conflict_policy::siblings};
  write_at_both(both);
  both.at<merges::Plain>(0, [](auto& plain) {
    EXPECT_STREQ(plain.read().getText().cStr(), "2");
    EXPECT_THAT(texts_of(plain), ElementsAre("2", "1"));
    plain.edit().setText("3");
    EXPECT_THAT(texts_of(plain), ElementsAre("3"));
  });
  EXPECT_TRUE(both.last_settles);
  both.sync();
  both.at<merges::Plain>(1, [](auto& plain) { EXPECT_THAT(texts_of(plain), ElementsAre("3")); });
}

TEST(Merging, OnlyTheNewestIsShownUnlessSiblingsAreConfigured) {
  two_leaders both{keeping<merges::Plain>()};
  write_at_both(both);
  both.at<merges::Plain>(0, [](auto& plain) {
    EXPECT_THAT(texts_of(plain), ElementsAre("2"));
    plain.edit().setText("3");
  });
  EXPECT_FALSE(both.last_settles);
}

TEST(Merging, WhatWasWrittenBeforeTheSchemaDeclaredMergesIsKept) {
  record_store all;
  capnp::MallocMessageBuilder before;
  before.initRoot<merges::Article>().setReads(4);
  const auto bytes = to_bytes(before);
  ASSERT_TRUE(all.apply({{{1}, 1}, {1}, "a", {}, {{change_kind::put, "k", bytes, {}}}, {}}));
  const auto plans =
      *merge_plans::from_service(keeping<merges::Article>(), conflict_policy::newest);
  request_view view{all, 0, {}, plans};
  record<merges::Article> article{view, "k"};
  EXPECT_EQ(article.read().getReads(), 4);
  article.edit().setReads(5);
  article.flush();
  ASSERT_TRUE(all.apply({{{1}, 2}, {2}, "a", all.applied(), view.changes({{1}, 2}), {}}));
  request_view after{all, 0, {}, plans};
  record<merges::Article> read{after, "k"};
  EXPECT_EQ(read.read().getReads(), 5);
  EXPECT_EQ(all.get("k").form, record_form::cells);
}

TEST(Merging, AsksForWhatThereIs) {
  const auto wrong = [](const service& s) {
    const auto made = merge_plans::from_service(s, conflict_policy::newest);
    return made ? "" : made.error().text;
  };
  EXPECT_EQ(wrong(keeping<merges::Article>()), "");
  EXPECT_EQ(wrong(keeping<merges::Wrong>()),
            "Wrong.names: $Merge.counter is for an Int64, or a Text or Data that holds a number");
  EXPECT_THAT(wrong(keeping<merges::WrongKey>()), HasSubstr("\"key\" is none"));
}

}  // namespace
}  // namespace understudy::crdt
