// Tests the shortcuts for large merged records. A read through the cache must give the same bytes
// as assembling all cells, and a write the same delta as comparing all elements.
#include "actors/replication/multi_writer/crdt/crdt_codec.hpp"
#include "actors/replication/multi_writer/crdt/materialize.hpp"
#include "actors/replication/multi_writer/crdt/record_comparison.hpp"
#include "actors/replication/multi_writer/crdt/request_view.hpp"
#include "tests/actors/replication/multi_writer/crdt/random_replicas.hpp"
#include "tests/support/soak.hpp"

#include <utility>

#include "tests/actors/replication/multi_writer/crdt/merges.capnp.h"

namespace understudy::crdt {
namespace {

constexpr std::size_t ample_cache_bytes = std::size_t{1} << 20;

template <class T>
const merge_plans& plans_for_type() {
  static const auto plans =
      *merge_plans::from_service(service{"merges"}.kind<T>(""), conflict_policy::newest);
  return plans;
}

/// Returns a text that makes its record large enough for the cache.
std::string cacheable_text() {
  constexpr std::size_t size = std::size_t{16} << 10;
  std::string text(size, 'x');
  return text;
}

/// Edits an article and a poll at random. Some writes come from earlier versions of the program,
/// which leave unsplit values behind.
class cached_replicas : public random_replicas {
 public:
  using random_replicas::random_replicas;

  std::size_t cached_reads = 0;

 private:
  struct element {
    std::string key;
    std::string text = {};
    std::int64_t number = 0;
  };

  void write(replica& at) override {
    const auto dice = below(32);
    if (dice < 13)
      write_as<merges::Article>(at, "article");
    else if (dice < 14)
      write_as<merges::FieldsArticle>(at, "article");
    else if (dice < 15)
      write_as<merges::PlainArticle>(at, "article");
    else if (dice < 28)
      write_as<merges::Poll>(at, "poll");
    else if (dice < 31)
      write_as<merges::UncountedPoll>(at, "poll");
    else
      write_as<merges::PlainPoll>(at, "poll");
  }

  template <class T>
  void write_as(replica& at, const std::string& key) {
    const auto* plan = plans_for_type<T>().find(key);
    request_view view{at.records, 0, {}, plans_for_type<T>()};
    record<T> target{view, key};

    // A program without annotations cannot read cells, but it can overwrite them.
    const bool erases = below(30) == 0;
    const bool resets = plan == nullptr || below(30) == 0;
    if (erases)
      target.erase();
    else
      change(resets ? target.reset() : target.edit());
    target.flush();
    if (!view.has_changes()) return;

    const auto id = next_id(at);
    const auto changes = view.changes(id);
    if (!erases && !resets) {
      const auto before = read_uncached(*plan, at.records, key);
      const auto after = view.get(key);
      const record_write compared{.origin = id.origin, .before = before, .after = *after};
      EXPECT_TRUE(changes.front().value ==
                  encode_delta(*plan, compared, at.records.open_cells(key), at.records));
    }

    const bool fails = below(10) == 0;
    if (!fails) commit(at, {id, next_timestamp(at), at.name, at.records.applied(), changes, {}});
  }

  /// Changes a list as any handler might, with no regard for its order or for duplicates.
  void change_list(std::vector<element>& list) {
    if (list.empty()) list = {{cacheable_text()}, {"1", "", 1}, {"3", "", 2}};
    for (auto count = 1 + below(2); count > 0; --count) {
      const auto position = below(list.size());
      const auto offset = static_cast<std::ptrdiff_t>(position);
      const element added{std::string(below(3), static_cast<char>('1' + below(3)))};
      switch (below(8)) {
        case 0: list.erase(list.begin() + offset); break;
        case 1: list.insert(list.begin() + offset, added); break;
        case 2: list.push_back(added); break;
        case 3: std::swap(list[position], list.back()); break;
        case 4: list[position].text = std::string(below(3), 't'); break;
        default: list[position].number += static_cast<std::int64_t>(below(5)) - 2; break;
      }
      if (list.empty()) return;
    }
  }

  template <class Builder>
  void change(Builder state) {
    if constexpr (requires { state.getTallies(); })
      change_tallies(state);
    else
      change_article(state);
  }

  template <class Builder>
  void change_tallies(Builder poll) {
    if (const auto size = poll.asReader().getTallies().size(); size > 0 && below(2) == 0) {
      auto tally = poll.getTallies()[static_cast<unsigned>(below(size))];
      tally.setVotes(tally.getVotes() + 1);
      return;
    }

    std::vector<element> list;
    for (const auto each : poll.asReader().getTallies())
      list.push_back({each.getName(), each.getLabel(), each.getVotes()});
    change_list(list);
    auto tallies = poll.initTallies(static_cast<unsigned>(list.size()));
    for (unsigned i = 0; i < tallies.size(); ++i) {
      tallies[i].setName(list[i].key);
      tallies[i].setVotes(list[i].number);
      if (!list[i].text.empty()) tallies[i].setLabel(list[i].text);
    }
  }

  template <class Builder>
  void change_article(Builder article) {
    const auto dice = article.hasTags() ? below(5) : 0;
    if (dice == 0) change_tags(article);
    if (dice == 1) article.setTitle(std::string(below(12), 't'));
    if constexpr (requires { article.getNotes(); })
      if (dice == 2) change_notes(article);
    if (dice > 2 || below(2) == 0) article.setReads(article.getReads() + 1);
  }

  template <class Builder>
  void change_tags(Builder article) {
    std::vector<element> list;
    for (const auto each : article.asReader().getTags()) list.push_back({each});
    change_list(list);
    auto tags = article.initTags(static_cast<unsigned>(list.size()));
    for (unsigned i = 0; i < tags.size(); ++i) tags.set(i, list[i].key);
  }

  void change_notes(merges::Article::Builder article) {
    if (const auto size = article.asReader().getNotes().size(); size > 0 && below(2) == 0) {
      article.getNotes()[static_cast<unsigned>(below(size))].setId(
          static_cast<std::uint32_t>(below(3)));
      return;
    }

    std::vector<element> list;
    for (const auto each : article.asReader().getNotes())
      list.push_back({{}, each.getText(), each.getId()});
    change_list(list);
    auto notes = article.initNotes(static_cast<unsigned>(list.size()));
    for (unsigned i = 0; i < notes.size(); ++i) {
      notes[i].setId(static_cast<std::uint32_t>(list[i].number));
      notes[i].setText(list[i].text);
    }
  }

  static std::optional<std::string> read_uncached(const merge_plan& plan,
                                                  const record_store& records,
                                                  const std::string& key) {
    const auto found = records.get(key);
    if (found.form == record_form::cells) return materialize(plan, records.open_cells(key)).bytes;
    if (!found.value) return std::nullopt;
    return std::string{*found.value};
  }

  void expect_same_read(const replica& one, const merge_plans& plans, const std::string& key) {
    const auto expected = read_uncached(*plans.find(key), one.records, key);
    if (one.records.cache().find(key) != nullptr) ++cached_reads;
    const auto read = request_view{one.records, 0, {}, plans}.get(key);
    ASSERT_EQ(read.has_value(), expected.has_value());
    EXPECT_TRUE(*read == expected.value_or("")) << one.name << " " << key;
  }

  void expect_matches_model(const replica& one) override {
    one.records.cache().set_limit(ample_cache_bytes);
    expect_same_read(one, plans_for_type<merges::Article>(), "article");
    expect_same_read(one, plans_for_type<merges::Poll>(), "poll");
  }
};

TEST(Materialize, ShortcutsGiveTheSameRecordsAndDeltasAsTheWholeWork) {
  const auto seeds = test::soak_seeds(400);
  std::size_t cached_reads = 0;
  for (std::uint64_t seed = 0; seed < seeds && !HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    cached_replicas replicas{seed};
    replicas.run();
    cached_reads += replicas.cached_reads;
  }
  EXPECT_GT(cached_reads, 10 * seeds);
}

TEST(RecordComparison, FindsAnIncrementInAMapByItsBytes) {
  const auto poll_with = [](std::int64_t votes, const char* label) {
    small_message_builder message;
    auto tally = message.initRoot<merges::Poll>().initTallies(100)[70];
    tally.setVotes(votes);
    tally.setLabel(label);
    return to_bytes(message);
  };
  const auto& plan = *plans_for_type<merges::Poll>().find("poll");
  const auto edits = find_edits_in_place(plan, poll_with(1, "tea"), poll_with(-1, "tea"));
  ASSERT_TRUE(edits);
  EXPECT_THAT(edits->difference_of(plan.merged_fields.front()).after, testing::ElementsAre(70u));
  EXPECT_FALSE(find_edits_in_place(plan, poll_with(1, "tea"), poll_with(1, "pea")));
}

/// One replica with the large articles "a", "b" and "c".
class RecordCache : public testing::Test {
 protected:
  RecordCache() {
    records_.cache().set_limit(ample_cache_bytes);
    for (const auto* key : {"a", "b", "c"})
      commit([&](request_view& view) {
        record<merges::Article> article{view, key};
        article.edit().initTags(1).set(0, cacheable_text());
        article.flush();
      });
  }

  template <class F>
  void commit(const F& handler) {
    request_view view{records_, 0, {}, plans_for_type<merges::Article>()};
    handler(view);
    const dot id{{1}, records_.applied()[{1}] + 1};
    ASSERT_TRUE(records_.apply({id, {id.number}, "a", records_.applied(), view.changes(id), {}}));
  }

  materialized_ptr read(std::string_view key) const {
    return read_materialized(*plans_for_type<merges::Article>().find(key), records_, key);
  }

  record_store records_;
};

TEST_F(RecordCache, EvictsTheLeastRecentlyUsedRecordAtItsLimit) {
  const auto first = read("a");
  const auto second = read("b");
  const auto limit = records_.cache().bytes();
  records_.cache().set_limit(limit);
  EXPECT_EQ(read("a"), first);
  read("c");
  EXPECT_EQ(records_.cache().bytes(), limit);
  EXPECT_EQ(read("a"), first);
  EXPECT_NE(read("b"), second);
}

TEST_F(RecordCache, FreesErasedRecords) {
  read("a");
  const auto one_record = records_.cache().bytes();
  EXPECT_GT(one_record, 0u);
  read("b");
  commit([](request_view& view) { view.erase("b"); });
  EXPECT_EQ(records_.cache().bytes(), one_record);
  commit([](request_view& view) { view.clear(); });
  EXPECT_EQ(records_.cache().bytes(), 0u);
}

}  // namespace
}  // namespace understudy::crdt
