// Unit tests for the merge rules that a user declares (annotations, merge functions, siblings). The
// tests check which values handlers read after concurrent writes on two replicas.
#include "runtime/crdt/request_view.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>
#include <deque>
#include <limits>

#include "tests/runtime/crdt/merges.capnp.h"

namespace understudy::crdt {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

/// Two in-memory replicas of one service. Both replicas accept writes.
class two_leaders {
 public:
  explicit two_leaders(const service& s, conflict_policy conflicts = conflict_policy::newest)
      : plans_(*merge_plans::from_service(s, conflicts)) {}

  /// Runs the handler `change(record)` on replica 0 or 1 and applies the resulting entry on that
  /// replica.
  template <class T, class F>
  void run_at(int which, F&& change) {
    auto& one = nodes_[which];
    request_view view{one.records, now_ms, {}, plans_};
    record<T> target{view, "k"};
    change(target);
    target.flush();
    if (!view.has_changes()) return;
    const dot id{one.origin, one.records.applied()[one.origin] + 1};
    one.clock.observe(one.records.latest_timestamp());
    const entry created{
        id, one.clock.next(++time_), one.name, one.records.applied(), view.changes(id), {}};
    last_resolves_siblings = created.changes.front().resolves_siblings;
    last_effects = effects_of(created.changes.front());
    batches_.emplace_back();
    entry_batch_writer{batches_.back()}.add(created);
    apply_batch(one, batches_.back());
  }
  void sync() {
    for (auto& one : nodes_)
      for (const auto& each : batches_) apply_batch(one, each);
  }

  std::int64_t now_ms = 0;
  bool last_resolves_siblings = false;
  std::vector<write_effect> last_effects = {};

 private:
  struct node {
    std::string name;
    origin_id origin;
    crdt::record_store records = {};
    hybrid_clock clock = {};
  };
  static void apply_batch(node& run_at, const std::string& batch) {
    entry read;
    ASSERT_TRUE(*entry_batch_reader{batch}.next(read));
    ASSERT_TRUE(run_at.records.apply(read));
  }

  merge_plans plans_;
  std::array<node, 2> nodes_{node{"a", {1}}, node{"b", {2}}};
  std::deque<std::string> batches_;
  std::int64_t time_ = 0;
};

template <class T>
service service_with_record() {
  service s{"some"};
  s.kind<T>("");
  return s;
}

TEST(Merging, CounterEditIsReplicatedAsAnIncrement) {
  two_leaders both{service_with_record<merges::Article>()};
  const auto raise = [](auto& article) { article.edit().setReads(article.read().getReads() + 2); };
  both.run_at<merges::Article>(0, [](auto& article) { article.edit().setReads(5); });
  both.sync();
  both.run_at<merges::Article>(0, raise);
  both.run_at<merges::Article>(1, raise);
  both.sync();
  for (const int each : {0, 1})
    both.run_at<merges::Article>(each,
                                 [](auto& article) { EXPECT_EQ(article.read().getReads(), 9); });
}

// Two concurrent increments overflow int64_t, so the counter saturates. A later decrement must
// start from the saturated value that the handler read.
TEST(Merging, CounterSaturatesAtInt64Max) {
  constexpr auto most = std::numeric_limits<std::int64_t>::max();
  two_leaders both{service_with_record<merges::Article>()};
  const auto add = [&](int at, std::int64_t amount) {
    both.run_at<merges::Article>(
        at, [&](auto& article) { article.edit().setReads(article.read().getReads() + amount); });
  };
  const auto expect = [&](std::int64_t reads) {
    both.sync();
    for (const int each : {0, 1})
      both.run_at<merges::Article>(
          each, [&](auto& article) { EXPECT_EQ(article.read().getReads(), reads); });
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

TEST(Merging, AddingAPresentElementDoesNotUndoAConcurrentRemoval) {
  two_leaders both{service_with_record<merges::Article>()};
  const auto store = [&](int at, kj::ArrayPtr<const capnp::Text::Reader> tags) {
    both.run_at<merges::Article>(at, [&](auto& article) { article.edit().setTags(tags); });
  };
  store(0, {"admin", "reader"});
  both.sync();
  store(0, {"reader"});
  store(1, {"admin", "reader"});
  both.sync();
  for (const int each : {0, 1})
    both.run_at<merges::Article>(each, [](auto& article) {
      ASSERT_EQ(article.read().getTags().size(), 1u);
      EXPECT_STREQ(article.read().getTags()[0].cStr(), "reader");
    });
}

TEST(Merging, RenewalOfARecordWithoutCountersKeepsAConcurrentValue) {
  two_leaders both{service_with_record<merges::Session>()};
  both.run_at<merges::Session>(0, [](auto& session) { session.edit().setCart("empty"); });
  both.sync();
  both.run_at<merges::Session>(0, [](auto& session) {
    session.edit().setCart("book");
    session.edit().setExpires(600);
  });
  both.run_at<merges::Session>(1, [](auto& session) { session.edit().setExpires(900); });
  EXPECT_THAT(both.last_effects, testing::IsEmpty()) << "a renewal overwrites nothing";
  both.sync();
  for (const int each : {0, 1})
    both.run_at<merges::Session>(each, [](auto& session) {
      EXPECT_STREQ(session.read().getCart().cStr(), "book");
      EXPECT_EQ(session.read().getExpires(), 900);
    });
}

TEST(Merging, WriteReportsThePathsThatItChanged) {
  two_leaders both{service_with_record<merges::Article>()};
  const auto parts = [&](auto change) {
    both.run_at<merges::Article>(0, [&](auto& article) { change(article.edit()); });
    std::vector<std::string> all;
    for (const auto& each : both.last_effects) all.push_back(each.path);
    return all;
  };
  const auto created = parts([](auto article) { article.setTitle("1"); });
  const auto title = parts([](auto article) { article.setTitle("2"); });
  const auto author = parts([](auto article) { article.setAuthor("3"); });
  const auto note = parts([](auto article) { article.initNotes(1)[0].setText("4"); });
  for (const auto* each : {&created, &title, &author, &note}) ASSERT_EQ(each->size(), 1u);
  EXPECT_TRUE(paths_overlap(created[0], title[0])) << "the creating write covers all fields";
  EXPECT_TRUE(paths_overlap(title[0], title[0]));
  EXPECT_FALSE(paths_overlap(title[0], author[0]));
  EXPECT_FALSE(paths_overlap(note[0], created[0]));
  EXPECT_TRUE(parts([](auto article) { article.setReads(7); }).empty())
      << "an increment has no path";
}

TEST(Merging, MergeFunctionReceivesAllSiblingsNewestFirst) {
  auto s = service_with_record<merges::Plain>();
  s.merge<merges::Plain>(
      [](const std::vector<merges::Plain::Reader>& all, merges::Plain::Builder merged) {
        std::string text;
        for (const auto each : all) text += each.getText().cStr();
        merged.setText(text);
      });
  two_leaders both{s};
  both.run_at<merges::Plain>(0, [](auto& plain) { plain.edit().setText("1"); });
  both.run_at<merges::Plain>(1, [](auto& plain) { plain.edit().setText("2"); });
  both.sync();
  for (const int each : {0, 1})
    both.run_at<merges::Plain>(
        each, [](auto& plain) { EXPECT_STREQ(plain.read().getText().cStr(), "21"); });
  both.run_at<merges::Plain>(0, [](auto& plain) { plain.edit().setText("3"); });
  EXPECT_TRUE(both.last_resolves_siblings);
}

std::vector<std::string> texts_of(record<merges::Plain>& of) {
  std::vector<std::string> all;
  for (const auto each : of.siblings()) all.emplace_back(each.getText().cStr());
  return all;
}

void write_at_both(two_leaders& both) {
  both.run_at<merges::Plain>(0, [](auto& plain) { plain.edit().setText("1"); });
  both.run_at<merges::Plain>(1, [](auto& plain) { plain.edit().setText("2"); });
  both.sync();
}

TEST(Merging, HandlerCanReadSiblingsAndResolveThemByWriting) {
  two_leaders both{service_with_record<merges::Plain>(), conflict_policy::siblings};
  write_at_both(both);
  both.run_at<merges::Plain>(0, [](auto& plain) {
    EXPECT_STREQ(plain.read().getText().cStr(), "2");
    EXPECT_THAT(texts_of(plain), ElementsAre("2", "1"));
    plain.edit().setText("3");
    EXPECT_THAT(texts_of(plain), ElementsAre("3"));
  });
  EXPECT_TRUE(both.last_resolves_siblings);
  both.sync();
  both.run_at<merges::Plain>(1,
                             [](auto& plain) { EXPECT_THAT(texts_of(plain), ElementsAre("3")); });
}

TEST(Merging, OnlyTheWinnerIsVisibleUnlessSiblingsAreConfigured) {
  two_leaders both{service_with_record<merges::Plain>()};
  write_at_both(both);
  both.run_at<merges::Plain>(0, [](auto& plain) {
    EXPECT_THAT(texts_of(plain), ElementsAre("2"));
    plain.edit().setText("3");
  });
  EXPECT_FALSE(both.last_resolves_siblings);
}

TEST(Merging, KeepsValuesWrittenBeforeTheSchemaDeclaredMerges) {
  record_store all;
  capnp::MallocMessageBuilder before;
  before.initRoot<merges::Article>().setReads(4);
  const auto bytes = to_bytes(before);
  ASSERT_TRUE(all.apply({{{1}, 1}, {1}, "a", {}, {{change_kind::put, "k", bytes, {}}}, {}}));
  const auto plans =
      *merge_plans::from_service(service_with_record<merges::Article>(), conflict_policy::newest);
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

// Periodic scans, such as the expiry sweep, visit every record. Copying large siblings would stall
// the node on each pass.
TEST(Merging, ScansDoNotCopySiblings) {
  capnp::MallocMessageBuilder message;
  message.initRoot<merges::Amount>().setValue("large");
  const auto bytes = to_bytes(message);
  record_store all;
  ASSERT_TRUE(all.apply({{{1}, 1}, {1}, "a", {}, {{change_kind::put, "k", bytes, {}}}, {}}));
  ASSERT_TRUE(all.apply({{{2}, 1}, {2}, "b", {}, {{change_kind::put, "k", bytes, {}}}, {}}));
  const auto plans =
      *merge_plans::from_service(service_with_record<merges::Amount>(), conflict_policy::newest);
  const void* visited = nullptr;
  scan_budget budget;
  request_view{all, 0, {}, plans}.scan(
      state::slot_of("k"), budget,
      [&](std::string_view, std::string_view value) { visited = value.data(); });
  EXPECT_EQ(visited, static_cast<const void*>(all.get("k").value->data()));
}

TEST(Merging, RejectsInvalidMergeAnnotations) {
  const auto error_of = [](const service& s) {
    const auto created = merge_plans::from_service(s, conflict_policy::newest);
    return created ? "" : created.error().text;
  };
  EXPECT_EQ(error_of(service_with_record<merges::Article>()), "");
  EXPECT_EQ(error_of(service_with_record<merges::Wrong>()),
            "Wrong.names: $Merge.counter requires an Int64, or a Text or Data that holds a number");
  EXPECT_THAT(error_of(service_with_record<merges::WrongKey>()),
              HasSubstr("no such field named \"key\""));
}

}  // namespace
}  // namespace understudy::crdt
