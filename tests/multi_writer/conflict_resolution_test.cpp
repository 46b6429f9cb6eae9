#include "actors/multi_writer/conflict_resolution.hpp"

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

/// "number" of an origin, at a time, built on one, having seen those.
concurrent_write write(crdt::dot id, std::uint64_t at, crdt::dot base,
                       std::initializer_list<crdt::dot> saw, change_kind kind = change_kind::put) {
  concurrent_write made{id, {at}, "n", base, {}, kind};
  for (const auto& each : saw) made.context.advance_to(each);
  return made;
}

using places = std::vector<std::size_t>;

TEST(Contests, TheOlderOfTwoIsLost) {
  const std::vector all{write({a, 1}, 5, {}, {}), write({b, 1}, 7, {}, {})};
  EXPECT_EQ(resolve_conflict(all, 2).winner, 1u);
  EXPECT_EQ(resolve_conflict(all, 2).lost, places{0});
}

// a1 beside b1, and then a builds on b1. `losses` names b: a had seen its own write.
TEST(Contests, AWriteIsLostToOneThatHadNotSeenIt) {
  const std::vector all{write({a, 1}, 5, {}, {}), write({b, 1}, 7, {}, {}),
                        write({a, 2}, 9, {b, 1}, {{a, 1}, {b, 1}})};
  EXPECT_EQ(resolve_conflict(all, 3).lost, places{0});
  EXPECT_EQ(resolve_conflict(all, 3).overwritten_by, places{1});
}

// a1 - a2 - a3 beside b1: all three are gone, not only the last.
TEST(Contests, WhatTheLoserWasBuiltOnIsLostToo) {
  const std::vector all{write({a, 1}, 1, {}, {}), write({a, 2}, 2, {a, 1}, {{a, 1}}),
                        write({a, 3}, 3, {a, 2}, {{a, 2}}), write({b, 1}, 9, {}, {})};
  EXPECT_EQ(resolve_conflict(all, 4).lost, (places{0, 1, 2}));
}

// c has seen both and was shown b's: a's has no effect on what c wrote.
TEST(Contests, WhoSettlesAConflictKeepsWhatItWasShown) {
  const std::vector all{write({a, 1}, 5, {}, {}), write({b, 1}, 7, {}, {}),
                        write({c, 1}, 8, {b, 1}, {{a, 1}, {b, 1}})};
  EXPECT_EQ(resolve_conflict(all, 3).lost, places{0});
}

// What was written after an erase is built on it, and so on what it erased.
TEST(Contests, WritingAgainAfterAnEraseLosesNothing) {
  const std::vector all{write({a, 1}, 1, {}, {}),
                        write({a, 2}, 2, {a, 1}, {{a, 1}}, change_kind::erase),
                        write({a, 3}, 3, {}, {{a, 2}})};
  EXPECT_TRUE(resolve_conflict(all, 3).lost.empty());
}

TEST(Contests, AnEraseIsLostOnlyIfTheRecordIsStillThere) {
  const auto first = write({a, 1}, 1, {}, {});
  const auto erase = write({b, 1}, 9, {a, 1}, {{a, 1}}, change_kind::erase);
  EXPECT_EQ(resolve_conflict({first, erase, write({c, 1}, 2, {a, 1}, {{a, 1}})}, 3).lost,
            places{1});
  EXPECT_TRUE(
      resolve_conflict({first, erase, write({c, 1}, 2, {a, 1}, {{a, 1}}, change_kind::erase)}, 3)
          .lost.empty());
}

// c was shown both, as versions or merged: it kept what it wanted of each.
TEST(Contests, WhoWasShownAllVersionsIsBuiltOnAll) {
  std::vector all{write({a, 1}, 5, {}, {}), write({b, 1}, 7, {}, {}),
                  write({c, 1}, 8, {b, 1}, {{a, 1}, {b, 1}})};
  all.back().resolves_siblings = true;
  EXPECT_TRUE(resolve_conflict(all, 3).lost.empty());
}

// A replay of what somebody saw and erased would bring it back.
TEST(Contests, WhatWasSeenAndErasedIsNotLost) {
  const std::vector all{write({a, 1}, 5, {}, {}), write({b, 1}, 7, {}, {}),
                        write({c, 1}, 8, {b, 1}, {{a, 1}, {b, 1}}, change_kind::erase)};
  EXPECT_TRUE(resolve_conflict(all, 3).lost.empty());
}

TEST(Contests, NothingIsDecidedWhileAWriteMayComeThatHasNotSeenIt) {
  const std::vector all{write({a, 1}, 1, {}, {}), write({b, 1}, 2, {}, {}),
                        write({a, 2}, 3, {b, 1}, {{a, 1}, {b, 1}}),
                        write({b, 2}, 4, {b, 1}, {{b, 1}})};
  crdt::version_vector everywhere;
  everywhere.advance_to({a, 1});
  EXPECT_EQ(count_stable(all, everywhere), 0u) << "b1 has not seen a1";
  everywhere.advance_to({b, 1});
  EXPECT_EQ(count_stable(all, everywhere), 0u) << "b2 has not seen a1 and may be shown";
  everywhere.advance_to({a, 2});
  EXPECT_EQ(count_stable(all, everywhere), 0u);
  everywhere.advance_to({b, 2});
  EXPECT_EQ(count_stable(all, everywhere), 4u);
  everywhere = {};
  everywhere.advance_to({a, 1});
  EXPECT_EQ(count_stable({all[0], write({b, 1}, 2, {a, 1}, {{a, 1}})}, everywhere), 1u);
}

concurrent_write of_part(concurrent_write whole, const std::string& part) {
  whole.path = part;
  whole.resolves_siblings = true;
  return whole;
}

std::vector<std::size_t> lost_in(const std::vector<concurrent_write>& all) {
  std::vector<std::size_t> lost;
  for (const auto& each : find_lost_writes(all, all.size())) lost.push_back(each.index);
  return lost;
}

// Both changed the title; only the first changed the author.
TEST(Contests, OfARecordWithFieldsEachHasItsOwnWinner) {
  const auto a1 = write({a, 1}, 5, {}, {});
  const auto b1 = write({b, 1}, 7, {}, {});
  EXPECT_EQ(lost_in({of_part(a1, "title"), of_part(b1, "title")}), places{0});
  EXPECT_EQ(lost_in({of_part(a1, "author"), of_part(b1, "title")}), places{});
  EXPECT_EQ(lost_in({of_part(a1, "author"), of_part(a1, "title"), of_part(b1, "title")}), places{1})
      << "told once, for the part that is gone";
  EXPECT_EQ(lost_in({of_part(a1, "title"), write({b, 1}, 7, {}, {})}), places{0})
      << "the whole record was written again";
}

// -- against the rule as it reads, whatever it costs

bool newer(const concurrent_write& one, const concurrent_write& other) {
  return std::tie(one.timestamp, one.node, one.id.origin) >
         std::tie(other.timestamp, other.node, other.id.origin);
}

class by_the_rule {
 public:
  explicit by_the_rule(const std::vector<concurrent_write>& all) : all_(all) {}

  std::size_t decided(const crdt::version_vector& everywhere) const {
    for (auto count = all_.size();; --count)
      if (is_decided(count, everywhere)) return count;
  }
  std::size_t shown() const {
    const auto living = living_among([](const concurrent_write&) { return true; });
    return *std::ranges::max_element(living, [&](std::size_t one, std::size_t other) {
      if (all_[one].is_put() != all_[other].is_put()) return all_[other].is_put();
      return newer(all_[other], all_[one]);
    });
  }
  places lost() const {
    const auto last = shown();
    std::vector<bool> line(all_.size());
    follow(last, line);
    places lost;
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
  /// What a handler is shown that has seen those.
  crdt::dot base_for(const crdt::version_vector& seen) const {
    std::optional<std::size_t> best;
    for (const auto each :
         living_among([&](const concurrent_write& other) { return seen.covers(other.id); }))
      if (all_[each].is_put() && (!best || newer(all_[each], all_[*best]))) best = each;
    return best ? all_[*best].id : crdt::dot{};
  }

 private:
  template <class F>
  places living_among(F counts) const {
    places living;
    for (std::size_t i = 0; i < all_.size(); ++i) {
      const auto replaces = [&](const concurrent_write& other) {
        return counts(other) && other.has_seen(all_[i]);
      };
      if (counts(all_[i]) && std::ranges::none_of(all_, replaces)) living.push_back(i);
    }
    return living;
  }
  bool is_decided(std::size_t count, const crdt::version_vector& everywhere) const {
    for (std::size_t i = 0; i < count; ++i) {
      if (!everywhere.covers(all_[i].id)) return false;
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

/// Writes of three leaders, each of which has seen some of the others'.
std::vector<concurrent_write> random_writes(std::mt19937_64& random) {
  std::vector<concurrent_write> all;
  std::map<crdt::origin_id, crdt::version_vector> seen;
  const auto one_of_three = [&] { return std::array{a, b, c}[random() % 3]; };
  for (std::uint64_t i = 1 + random() % 12; i > 0; --i) {
    const auto by = one_of_three();
    if (random() % 3 == 0) seen[by].merge(seen[one_of_three()]);
    const crdt::dot id{by, seen[by][by] + 1};
    concurrent_write made{id, {all.size() + 1}, std::to_string(by.value), {}, seen[by]};
    made.base = by_the_rule{all}.base_for(made.context);
    const auto dice = random() % 10;
    made.kind = dice < 7 ? change_kind::put : dice < 9 ? change_kind::erase : change_kind::clear;
    made.resolves_siblings = random() % 8 == 0;
    seen[by].advance_to(id);
    all.push_back(std::move(made));
  }
  return all;
}

TEST(Contests, AreDecidedAsTheRuleSays) {
  std::mt19937_64 random{1};
  for (int run = 0; run < 5000 && !testing::Test::HasFailure(); ++run) {
    SCOPED_TRACE(run);
    const auto all = random_writes(random);
    const by_the_rule rule{all};
    const auto outcome = resolve_conflict(all, all.size());
    EXPECT_EQ(outcome.winner, rule.shown());
    EXPECT_EQ(outcome.lost, rule.lost());
    crdt::version_vector everywhere;
    for (const auto& each : all)
      if (random() % 2 == 0) everywhere.advance_to(each.id);
    EXPECT_EQ(count_stable(all, everywhere), rule.decided(everywhere));
  }
}

}  // namespace
}  // namespace understudy::multi_writer
