#include "actors/replication/multi_writer/conflicts/conflict_history.hpp"
#include "actors/replication/multi_writer/conflicts/conflict_resolution.hpp"
#include "actors/replication/multi_writer/requests/request_metadata.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <map>
#include <optional>
#include <random>
#include <tuple>

namespace understudy::multi_writer {
namespace {

using crdt::change_kind;

constexpr crdt::origin_id a{1}, b{2}, c{3};

/// Returns the write `id` with timestamp `at`, which read `base` and whose context covers `saw`.
concurrent_write write(crdt::dot id, std::uint64_t at, crdt::dot base,
                       std::initializer_list<crdt::dot> saw, change_kind kind = change_kind::put) {
  concurrent_write made{id, {at}, "n", base, {}, kind};
  for (const auto& each : saw) made.context.advance_to(each);
  return made;
}

using index_list = std::vector<std::size_t>;

TEST(ConflictResolution, TheOlderOfTwoWritesIsLost) {
  const std::vector all{write({a, 1}, 5, {}, {}), write({b, 1}, 7, {}, {})};
  EXPECT_EQ(resolve_conflict(all, 2).winner, 1u);
  EXPECT_EQ(resolve_conflict(all, 2).lost, index_list{0});
}

// a1 and b1 are concurrent, and a2 builds on b1. The journal must name b1 as the cause, because a2
// had seen a1.
TEST(ConflictResolution, AWriteIsLostToOneThatHadNotSeenIt) {
  const std::vector all{write({a, 1}, 5, {}, {}), write({b, 1}, 7, {}, {}),
                        write({a, 2}, 9, {b, 1}, {{a, 1}, {b, 1}})};
  EXPECT_EQ(resolve_conflict(all, 3).lost, index_list{0});
  EXPECT_EQ(resolve_conflict(all, 3).overwritten_by, index_list{1});
}

// The chain a1, a2, a3 is concurrent with b1. All three writes are lost, not only a3.
TEST(ConflictResolution, TheAncestorsOfALostWriteAreLostToo) {
  const std::vector all{write({a, 1}, 1, {}, {}), write({a, 2}, 2, {a, 1}, {{a, 1}}),
                        write({a, 3}, 3, {a, 2}, {{a, 2}}), write({b, 1}, 9, {}, {})};
  EXPECT_EQ(resolve_conflict(all, 4).lost, (index_list{0, 1, 2}));
}

// c1 has seen both siblings but read only b1, so a1 has no effect.
TEST(ConflictResolution, AWriteKeepsOnlyTheSiblingThatItRead) {
  const std::vector all{write({a, 1}, 5, {}, {}), write({b, 1}, 7, {}, {}),
                        write({c, 1}, 8, {b, 1}, {{a, 1}, {b, 1}})};
  EXPECT_EQ(resolve_conflict(all, 3).lost, index_list{0});
}

// A write after a delete descends from the delete, and thereby from the deleted write.
TEST(ConflictResolution, WritingAgainAfterAnEraseLosesNothing) {
  const std::vector all{write({a, 1}, 1, {}, {}),
                        write({a, 2}, 2, {a, 1}, {{a, 1}}, change_kind::erase),
                        write({a, 3}, 3, {}, {{a, 2}})};
  EXPECT_TRUE(resolve_conflict(all, 3).lost.empty());
}

TEST(ConflictResolution, AnEraseIsLostOnlyIfTheRecordIsStillThere) {
  const auto first = write({a, 1}, 1, {}, {});
  const auto erase = write({b, 1}, 9, {a, 1}, {{a, 1}}, change_kind::erase);
  EXPECT_EQ(resolve_conflict({first, erase, write({c, 1}, 2, {a, 1}, {{a, 1}})}, 3).lost,
            index_list{1});
  EXPECT_TRUE(
      resolve_conflict({first, erase, write({c, 1}, 2, {a, 1}, {{a, 1}}, change_kind::erase)}, 3)
          .lost.empty());
}

// c1 read both siblings, separately or merged, so neither sibling is lost.
TEST(ConflictResolution, AWriteThatReadAllSiblingsKeepsAll) {
  std::vector all{write({a, 1}, 5, {}, {}), write({b, 1}, 7, {}, {}),
                  write({c, 1}, 8, {b, 1}, {{a, 1}, {b, 1}})};
  all.back().resolves_siblings = true;
  EXPECT_TRUE(resolve_conflict(all, 3).lost.empty());
}

// Replaying a write that a delete has seen would resurrect the record.
TEST(ConflictResolution, AWriteThatADeleteHasSeenIsNotLost) {
  const std::vector all{write({a, 1}, 5, {}, {}), write({b, 1}, 7, {}, {}),
                        write({c, 1}, 8, {b, 1}, {{a, 1}, {b, 1}}, change_kind::erase)};
  EXPECT_TRUE(resolve_conflict(all, 3).lost.empty());
}

TEST(ConflictResolution, OnlyCausallyStableWritesAreDecided) {
  const std::vector all{write({a, 1}, 1, {}, {}), write({b, 1}, 2, {}, {}),
                        write({a, 2}, 3, {b, 1}, {{a, 1}, {b, 1}}),
                        write({b, 2}, 4, {b, 1}, {{b, 1}})};
  crdt::version_vector stable;
  stable.advance_to({a, 1});
  EXPECT_EQ(count_stable(all, stable), 0u) << "b1 has not seen a1";
  stable.advance_to({b, 1});
  EXPECT_EQ(count_stable(all, stable), 0u) << "b2 has not seen a1 and may still win";
  stable.advance_to({a, 2});
  EXPECT_EQ(count_stable(all, stable), 0u);
  stable.advance_to({b, 2});
  EXPECT_EQ(count_stable(all, stable), 4u);
  stable = {};
  stable.advance_to({a, 1});
  EXPECT_EQ(count_stable({all[0], write({b, 1}, 2, {a, 1}, {{a, 1}})}, stable), 1u);
}

concurrent_write for_field(concurrent_write whole, const std::string& part) {
  whole.path = part;
  whole.resolves_siblings = true;
  return whole;
}

std::vector<std::size_t> lost_in(const std::vector<concurrent_write>& all) {
  std::vector<std::size_t> lost;
  for (const auto& each : find_lost_writes(all, all.size())) lost.push_back(each.index);
  return lost;
}

// Each field has its own winner, so writes to different fields do not conflict.
TEST(ConflictResolution, EachFieldHasItsOwnWinner) {
  const auto a1 = write({a, 1}, 5, {}, {});
  const auto b1 = write({b, 1}, 7, {}, {});
  EXPECT_EQ(lost_in({for_field(a1, "title"), for_field(b1, "title")}), index_list{0});
  EXPECT_EQ(lost_in({for_field(a1, "author"), for_field(b1, "title")}), index_list{});
  EXPECT_EQ(lost_in({for_field(a1, "author"), for_field(a1, "title"), for_field(b1, "title")}),
            index_list{1})
      << "reported once, for the lost field";
  EXPECT_EQ(lost_in({for_field(a1, "title"), write({b, 1}, 7, {}, {})}), index_list{0})
      << "the whole record was written again";
}

// c1 has read only b1's title, so a1 stays lost.
TEST(ConflictResolution, ALaterWriteOfAFieldHidesNoLoss) {
  EXPECT_EQ(lost_in({for_field(write({a, 1}, 5, {}, {}), "title"),
                     for_field(write({b, 1}, 7, {}, {}), "title"),
                     for_field(write({c, 1}, 8, {}, {{a, 1}, {b, 1}}), "title")}),
            index_list{0});
}

// -- comparison with a brute-force reference implementation

bool newer(const concurrent_write& one, const concurrent_write& other) {
  return std::tie(one.timestamp, one.node, one.id.origin) >
         std::tie(other.timestamp, other.node, other.id.origin);
}

class reference_model {
 public:
  explicit reference_model(const std::vector<concurrent_write>& all) : all_(all) {}

  std::size_t decided(const crdt::version_vector& stable) const {
    for (auto count = all_.size();; --count)
      if (is_decided(count, stable)) return count;
  }
  std::size_t shown() const {
    const auto living = living_among([](const concurrent_write&) { return true; });
    return *std::ranges::max_element(living, [&](std::size_t one, std::size_t other) {
      if (all_[one].is_put() != all_[other].is_put()) return all_[other].is_put();
      return newer(all_[other], all_[one]);
    });
  }
  index_list lost() const {
    const auto last = shown();
    std::vector<bool> line(all_.size());
    follow(last, line);
    index_list lost;
    for (std::size_t i = 0; i < all_.size(); ++i) {
      bool erased = false;
      for (std::size_t j = 0; j < all_.size(); ++j)
        erased = erased || (line[j] && !all_[j].is_put() && all_[j].has_seen(all_[i]));
      const bool counts =
          all_[i].kind != change_kind::clear && (all_[i].is_put() || all_[last].is_put());
      if (!line[i] && !erased && counts) lost.push_back(i);
    }
    return lost;
  }
  /// Returns the version that a handler reads at a replica that has applied `seen`.
  crdt::dot base_for(const crdt::version_vector& seen) const {
    std::optional<std::size_t> best;
    for (const auto each :
         living_among([&](const concurrent_write& other) { return seen.covers(other.id); }))
      if (all_[each].is_put() && (!best || newer(all_[each], all_[*best]))) best = each;
    return best ? all_[*best].id : crdt::dot{};
  }

 private:
  template <class F>
  index_list living_among(F counts) const {
    index_list living;
    for (std::size_t i = 0; i < all_.size(); ++i) {
      const auto reindex_list = [&](const concurrent_write& other) {
        return counts(other) && other.has_seen(all_[i]);
      };
      if (counts(all_[i]) && std::ranges::none_of(all_, reindex_list)) living.push_back(i);
    }
    return living;
  }
  bool is_decided(std::size_t count, const crdt::version_vector& stable) const {
    for (std::size_t i = 0; i < count; ++i) {
      if (!stable.covers(all_[i].id)) return false;
      for (auto j = count; j < all_.size(); ++j)
        if (!all_[j].has_seen(all_[i])) return false;
    }
    return true;
  }
  void follow(std::size_t one, std::vector<bool>& line) const {
    if (line[one]) return;
    line[one] = true;
    const auto& child = all_[one];
    std::optional<std::size_t> removed;
    for (const auto each :
         living_among([&](const concurrent_write& other) { return child.has_seen(other); })) {
      if (child.resolves_siblings || all_[each].id == child.base) follow(each, line);
      if (!all_[each].is_put() && (!removed || newer(all_[each], all_[*removed]))) removed = each;
    }
    if (!child.resolves_siblings && child.base.none() && removed) follow(*removed, line);
  }

  const std::vector<concurrent_write>& all_;
};

/// Returns random writes of three replicas that synchronize at random moments.
std::vector<concurrent_write> random_writes(std::mt19937_64& random) {
  std::vector<concurrent_write> all;
  std::map<crdt::origin_id, crdt::version_vector> seen;
  const auto one_of_three = [&] { return std::array{a, b, c}[random() % 3]; };
  for (std::uint64_t i = 1 + random() % 12; i > 0; --i) {
    const auto by = one_of_three();
    if (random() % 3 == 0) seen[by].merge(seen[one_of_three()]);
    const crdt::dot id{by, seen[by][by] + 1};
    concurrent_write made{id, {all.size() + 1}, std::to_string(by.value), {}, seen[by]};
    made.base = reference_model{all}.base_for(made.context);
    const auto dice = random() % 10;
    made.kind = dice < 7 ? change_kind::put : dice < 9 ? change_kind::erase : change_kind::clear;
    made.resolves_siblings = random() % 8 == 0;
    seen[by].advance_to(id);
    all.push_back(std::move(made));
  }
  return all;
}

TEST(ConflictResolution, MatchesTheReferenceImplementation) {
  std::mt19937_64 random{1};
  for (int run = 0; run < 5000 && !testing::Test::HasFailure(); ++run) {
    SCOPED_TRACE(run);
    const auto all = random_writes(random);
    const reference_model rule{all};
    const auto outcome = resolve_conflict(all, all.size());
    EXPECT_EQ(outcome.winner, rule.shown());
    EXPECT_EQ(outcome.lost, rule.lost());
    crdt::version_vector stable;
    for (const auto& each : all)
      if (random() % 2 == 0) stable.advance_to(each.id);
    EXPECT_EQ(count_stable(all, stable), rule.decided(stable));
  }
}

// After a restart, a scan reads writes that the checkpoint has restored.
TEST(ConflictHistory, AScanNeitherRepeatsNorUndoesEarlierWrites) {
  const auto earlier = write({a, 1}, 1, {}, {});
  conflict_history history;
  history.add_write(earlier);
  const auto bytes_before = history.bytes();

  history.begin_scan();
  history.add_write(write({b, 1}, 2, {}, {}));
  history.add_write(earlier);
  EXPECT_EQ(history.bytes(), 2 * bytes_before);
  history.undo_scan();
  EXPECT_EQ(history.bytes(), bytes_before);
}

// Removes a random prefix of the writes, as log compaction does, and passes the remaining history
// through a checkpoint. A write that the lineage of the winner contains must never be reported.
TEST(ConflictHistory, AGapNeverMakesASurvivingWriteLost) {
  std::mt19937_64 random{1};
  std::size_t reported = 0;
  for (int run = 0; run < 5000 && !testing::Test::HasFailure(); ++run) {
    SCOPED_TRACE(run);
    auto all = random_writes(random);
    const auto compacted = random() % (all.size() + 1);
    crdt::version_vector applied;
    conflict_history original;
    for (std::size_t i = 0; i < all.size(); ++i) {
      all[i].metadata = encode(request_metadata{{1}, {i}});
      applied.advance_to(all[i].id);
      if (i < compacted)
        original.add_gap(applied);
      else
        original.add_write(all[i]);
    }
    std::string checkpoint;
    original.encode(checkpoint);
    std::string_view input{checkpoint};
    conflict_history history;
    ASSERT_TRUE(history.merge_encoded(input, applied) && input.empty());
    const reference_model model{all};
    const auto decision = history.decide(applied, model.base_for(applied));
    EXPECT_EQ(decision.incomplete, compacted > 0);
    EXPECT_TRUE(history.is_resolved());
    const auto lost = model.lost();
    for (const auto& each : decision.lost)
      EXPECT_EQ(std::ranges::count(lost, each.write.timestamp.value - 1), 1);
    if (compacted > 0) reported += decision.lost.size();
  }
  EXPECT_GT(reported, 1000u);
}

}  // namespace
}  // namespace understudy::multi_writer
