// Unit tests for the merge rules that a user declares (annotations, merge functions, siblings). The
// tests check which values handlers read after concurrent writes on two replicas.
#include "actors/replication/multi_writer/crdt/request_view.hpp"
#include "runtime/service/hidden_keys.hpp"
#include "tests/actors/replication/multi_writer/crdt/polls.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>
#include <deque>
#include <limits>

#include "tests/actors/replication/multi_writer/crdt/merges.capnp.h"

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
  /// Replaces the program on both replicas.
  void upgrade(const service& s) {
    plans_ = *merge_plans::from_service(s, conflict_policy::newest);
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
  EXPECT_TRUE(paths_overlap(created[0], title[0]));
  EXPECT_FALSE(paths_overlap(created[0], author[0])) << "the first write has not set the author";
  EXPECT_TRUE(paths_overlap(title[0], title[0]));
  EXPECT_FALSE(paths_overlap(title[0], author[0]));
  EXPECT_FALSE(paths_overlap(note[0], created[0]));
  EXPECT_TRUE(parts([](auto article) { article.setReads(7); }).empty())
      << "an increment has no path";
}

TEST(Merging, FirstWritesKeepTheFieldsThatTheyHaveNotSet) {
  two_leaders both{service_with_record<merges::Person>()};
  both.run_at<merges::Person>(0, [](auto& person) { person.edit().setName("Ann"); });
  both.run_at<merges::Person>(1, [](auto& person) { person.edit().setCity("Oslo"); });
  both.sync();
  for (const int each : {0, 1})
    both.run_at<merges::Person>(each, [](auto& person) {
      EXPECT_STREQ(kj::str(person.read()).cStr(), R"((name = "Ann", city = "Oslo"))");
    });
}

template <class Poll = merges::Poll>
void change_poll(two_leaders& both, int at,
                 const std::function<void(merges::poll_value&)>& change) {
  both.run_at<Poll>(at, [&](auto& poll) {
    auto tallies = merges::read_poll(poll.read());
    change(tallies);
    merges::write_poll(tallies, poll.edit());
  });
}

void expect_poll(two_leaders& both, const std::string& expected) {
  both.sync();
  for (const int each : {0, 1})
    both.run_at<merges::Poll>(each, [&](auto& poll) {
      EXPECT_EQ(merges::describe_poll(merges::read_poll(poll.read())), expected);
    });
}

TEST(Merging, RemovalOfAMapEntryKeepsOnlyTheConcurrentIncrements) {
  two_leaders both{service_with_record<merges::Poll>()};
  change_poll(both, 0, [](auto& poll) { poll["tea"] = {1, "green"}; });
  both.sync();
  change_poll(both, 0, [](auto& poll) { poll["tea"].votes += 2; });
  change_poll(both, 1, [](auto& poll) { poll["tea"].votes += 3; });
  expect_poll(both, "tea=6(green) ");
  change_poll(both, 0, [](auto& poll) { poll["tea"].votes += 2; });
  change_poll(both, 1, [](auto& poll) { poll.erase("tea"); });
  expect_poll(both, "tea=2(green) ");
  change_poll(both, 1, [](auto& poll) { poll.erase("tea"); });
  change_poll(both, 1, [](auto& poll) { poll["tea"].votes += 1; });
  expect_poll(both, "tea=1 ");
}

template <class Before>
void count_votes_across_an_upgrade() {
  two_leaders both{service_with_record<Before>()};
  change_poll<Before>(both, 0, [](auto& poll) { poll = {{"milk", {4}}, {"tea", {10, "black"}}}; });
  both.sync();
  both.upgrade(service_with_record<merges::Poll>());
  expect_poll(both, "milk=4 tea=10(black) ");
  change_poll(both, 0, [](auto& poll) { poll["tea"] = {12, "green"}; });
  change_poll(both, 1, [](auto& poll) { poll["tea"].votes += 3; });
  EXPECT_THAT(both.last_effects, testing::IsEmpty());
  expect_poll(both, "milk=4 tea=15(green) ");
  change_poll(both, 0, [](auto& poll) { poll.clear(); });
  change_poll(both, 1, [](auto& poll) { poll["milk"].votes += 1; });
  expect_poll(both, "milk=1 ");
}

TEST(Merging, CountersOfAMapContinueFromValuesStoredWithoutTheAnnotation) {
  count_votes_across_an_upgrade<merges::UncountedPoll>();
  count_votes_across_an_upgrade<merges::PlainPoll>();
}

TEST(Merging, RemovalOfAMapEntryCancelsCountersThatItsVersionDoesNotKnow) {
  using merges::Poll, merges::UncountedPoll;
  two_leaders both{service_with_record<Poll>()};
  both.run_at<Poll>(0, [](auto& poll) { merges::write_poll({{"tea", {5}}}, poll.edit()); });
  both.sync();
  both.upgrade(service_with_record<UncountedPoll>());
  both.run_at<UncountedPoll>(1, [](auto& poll) { poll.edit().initTallies(0); });
  both.run_at<UncountedPoll>(1, [](auto& poll) { merges::write_poll({{"tea", {}}}, poll.edit()); });
  both.upgrade(service_with_record<Poll>());
  both.run_at<Poll>(1, [](auto& poll) {
    EXPECT_EQ(merges::describe_poll(merges::read_poll(poll.read())), "tea=0 ");
  });
}

template <class Before>
void edit_an_article_across_an_upgrade() {
  two_leaders both{service_with_record<Before>()};
  both.run_at<Before>(0, [](auto& article) {
    article.edit().setReads(10);
    article.edit().setTags({"old"});
  });
  both.sync();
  both.upgrade(service_with_record<merges::Article>());
  for (const int each : {0, 1})
    both.run_at<merges::Article>(each, [&](auto& article) {
      article.edit().setReads(article.read().getReads() + 1);
      each == 0 ? article.edit().setTitle("t") : article.edit().setAuthor("a");
    });
  both.sync();
  both.run_at<merges::Article>(0, [](auto& article) {
    EXPECT_STREQ(kj::str(article.read()).cStr(),
                 R"((title = "t", author = "a", reads = 12, tags = ["old"]))");
  });
}

TEST(Merging, NewAnnotationsKeepTheStoredValuesAndMergeTheFirstWrites) {
  edit_an_article_across_an_upgrade<merges::PlainArticle>();
  edit_an_article_across_an_upgrade<merges::FieldsArticle>();
}

TEST(Merging, RecordOfCountersKeepsItsValueWhenItGainsAFieldAndAfterARollback) {
  two_leaders both{service_with_record<merges::Visits>()};
  const auto visit = [](auto& visits) { visits.edit().setCount(visits.read().getCount() + 1); };
  both.run_at<merges::Visits>(0, [](auto& visits) { visits.reset().setCount(10); });
  both.sync();
  both.run_at<merges::Visits>(0, visit);
  both.upgrade(service_with_record<merges::NamedVisits>());
  for (const int each : {0, 1}) both.run_at<merges::NamedVisits>(each, visit);
  both.sync();
  both.upgrade(service_with_record<merges::Visits>());
  both.run_at<merges::Visits>(1, visit);
  both.run_at<merges::Visits>(1, [](auto& visits) { EXPECT_EQ(visits.read().getCount(), 14); });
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

std::string merge_refusal(const service& s) {
  const auto created = merge_plans::from_service(s, conflict_policy::newest);
  return created ? "" : created.error().text;
}

template <class T>
void expect_refusal(const std::string& text) {
  EXPECT_THAT(merge_refusal(service_with_record<T>()), HasSubstr(text));
}

TEST(Merging, RejectsEveryAnnotationThatWouldHaveNoEffect) {
  using namespace merges;
  const std::string ignored = ": the merge annotation would have no effect at ";
  EXPECT_EQ(merge_refusal(service_with_record<PlainTree>()), "");
  EXPECT_EQ(merge_refusal(service_with_record<MapBox<Note>>()), "");
  expect_refusal<Box<Tally>>("Tally.votes" + ignored + "Box.content.votes;");
  expect_refusal<Box<Poll>>("Poll.tallies" + ignored);
  expect_refusal<Box<Session>>("Session.expires" + ignored);
  expect_refusal<Box<Person>>("Person: $Merge.fields would have no effect at Box.content;");
  expect_refusal<ListBox<Tags>>("Tags.tags" + ignored + "ListBox.contents[].content.tags;");
  expect_refusal<InList>("InList.tallies[][].votes;");
  expect_refusal<InGroup>(ignored + "InGroup.stats.reads;");
  expect_refusal<Tree>("Tree.size" + ignored + "Tree.children[].size;");
  expect_refusal<MapBox<Tally>>("MapBox.entries[].value.votes;");
  expect_refusal<MapOfSets>("Shelf.tags" + ignored);
  expect_refusal<MapOfFields>("Person: $Merge.fields would have no effect");
  expect_refusal<InUnion>("InUnion.reads: a union member");
  expect_refusal<ExpiryInUnion>("ExpiryInUnion.at: a union member");
  expect_refusal<EntryUnion>("Choice.number: a union member");
  expect_refusal<KeyInUnion>("Choice.id: the key of a map cannot be a union member");
  expect_refusal<CountedKey>("Tally.votes: the key of a map cannot be a counter");
  expect_refusal<NewestCounter>("a field can have only one merge annotation");
  expect_refusal<Note>("Note.text: $Merge.newest requires a record that merges field by field");
  expect_refusal<NarrowPoll>("Narrow.votes: $Merge.counter requires an Int64");
  expect_refusal<Twice>("Twice.reads: a field can have only one");
  expect_refusal<TwoExpiries>("TwoExpiries.second: a record can have only one");
}

TEST(Merging, RejectsRulesThatTheServiceWouldBypass) {
  auto with_function = service_with_record<merges::Person>();
  with_function.merge<merges::Person>([](const auto&, auto) {});
  EXPECT_THAT(merge_refusal(with_function), HasSubstr("would never be called"));
  EXPECT_THAT(merge_refusal(service_with_record<merges::Plain>().kind<merges::Poll>("")),
              HasSubstr("Poll has merge rules, but shares its keys"));
  service with_rows{"some"};
  detail::service_access::receivers(with_rows).emplace_back().tables.push_back(
      {"rows", capnp::Schema::from<merges::InList>()});
  EXPECT_THAT(merge_refusal(with_rows), HasSubstr("Tally.votes"));
}

TEST(Merging, RulesOfTheUnnamedKindDoNotApplyToTimers) {
  const auto plans = *merge_plans::from_service(
      service_with_record<merges::Poll>().kind<merges::Plain>("entity"), conflict_policy::newest);
  EXPECT_NE(plans.find("drinks"), nullptr);
  EXPECT_EQ(plans.find(entities::hidden_key{0, entities::section::timer, "t"}.stored()), nullptr);
}

}  // namespace
}  // namespace understudy::crdt
