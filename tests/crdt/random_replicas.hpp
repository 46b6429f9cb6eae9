#pragma once
/// Replicas that write, stream their logs in part, trim them, send snapshots while they write, set
/// landmarks, restart under a new origin, and go on from an old copy of their disk: all by chance,
/// from one seed. What they write, and what must come of
/// it, is said by the tests that derive from this.

#include "runtime/crdt/records.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <random>
#include <set>
#include <string>
#include <vector>

namespace understudy::crdt {

/// Told apart from runtime/crdt/vector: the naive implementations share no code with it.
using seen_numbers = std::map<origin_id, std::uint64_t>;

inline bool had_seen(const seen_numbers& seen, const dot& of) {
  const auto at = seen.find(of.origin);
  return at != seen.end() && at->second >= of.number;
}

class random_replicas {
 public:
  explicit random_replicas(std::uint64_t seed) : random_(seed) {
    for (std::uint64_t i = 0; i < 2 + random_() % 3; ++i) {
      replicas_.emplace_back();
      replicas_.back().name = static_cast<char>('a' + i);
      restart(replicas_.back());
    }
  }
  virtual ~random_replicas() = default;

  void run() {
    for (auto steps = 10 + random_() % 60; steps > 0; --steps) {
      step();
      check(any());
    }
    for (std::size_t i = 0; i < replicas_.size(); ++i)
      for (auto& from : replicas_)
        for (auto& to : replicas_)
          if (&from != &to) catch_up(from, to);
    tell_what_all_have();
    for (auto& each : replicas_) {
      ASSERT_TRUE(each.records.is_consistent());
      EXPECT_EQ(each.records.applied(), replicas_[0].records.applied());
      EXPECT_EQ(each.records.reset_log_size(), 0u) << "nobody lacks anything";
      check(each);
    }
  }

  std::size_t snapshots = 0;
  std::size_t conflicts = 0;
  std::size_t put_back = 0;

 protected:
  struct replica {
    std::string name;
    origin_id origin;
    crdt::record_store records;
    hybrid_clock clock;
    std::vector<const std::pair<const dot, std::string>*> log;  ///< of bundles
    std::uint32_t next_slot = 0;  ///< of a snapshot that it is receiving
    replica* sender = nullptr;
    version_vector copied = {};  ///< what is in the copy of its disk
    std::vector<const std::pair<const dot, std::string>*> copied_log = {};
    version_vector brought = {};  ///< by the copy that was put back last
  };

  /// Makes a request's changes at that replica, by commit().
  virtual void write(replica& at) = 0;
  /// That it holds what follows from the entries that its vector covers.
  virtual void expect_right(const replica& one) = 0;

  std::uint64_t below(std::uint64_t end) { return random_() % end; }
  static dot next_id(const replica& at) { return {at.origin, at.records.applied()[at.origin] + 1}; }
  hlc_timestamp next_stamp(replica& at) {
    at.clock.observe(at.records.latest_timestamp());
    return at.clock.next(static_cast<std::int64_t>(below(50)));
  }
  static seen_numbers seen_by(const replica& at) {
    seen_numbers seen;
    for (const auto& each : at.records.applied().dots()) seen[each.origin] = each.number;
    return seen;
  }
  void commit(replica& at, const entry& made) {
    std::string bundle;
    entry_batch_writer{bundle}.add(made);
    std::vector<conflict> met;
    take(at, *bundles_.emplace(made.id, std::move(bundle)).first, &met);
    EXPECT_THAT(met, testing::IsEmpty());
  }

 private:
  replica& any() { return replicas_[below(replicas_.size())]; }
  void restart(replica& one) { one.origin = {random_() | 1}; }
  void check(const replica& one) {
    if (one.records.is_consistent()) expect_right(one);
  }

  void step() {
    auto& one = any();
    auto& other = any();
    const auto dice = below(100);
    if (dice < 50 && one.records.is_consistent())
      write(one);
    else if (dice < 90 && &one != &other)
      send(one, other, 1 + below(5));
    else if (dice < 94)
      restart(one);
    else if (dice < 96)
      tell_what_all_have();
    else if (dice < 97 && one.records.is_consistent())
      set_landmark(one);
    else if (dice < 98 && one.records.is_consistent())
      copy_disk(one);
    else if (dice < 99 && !one.copied.empty() && nobody_takes_records())
      go_back(one);
    else
      one.log.erase(one.log.begin(),
                    one.log.begin() + static_cast<std::ptrdiff_t>(below(one.log.size() + 1)));
  }

  void set_landmark(replica& at) {
    commit(at, {next_id(at),
                next_stamp(at),
                at.name,
                at.records.applied(),
                {{change_kind::base_vector, {}, {}, {}}},
                {}});
  }

  static void copy_disk(replica& one) {
    one.copied = one.records.applied();
    one.copied_log = one.log;
  }

  /// Real ones take all pieces at once: none is left with a part of what nobody has any more.
  bool nobody_takes_records() const {
    return std::ranges::all_of(replicas_,
                               [](const auto& each) { return each.records.is_consistent(); });
  }

  void go_back(replica& one) {
    ++put_back;
    one.records = {};
    one.log = one.copied_log;
    one.brought = one.copied;
    one.sender = nullptr;
    restart(one);
    while (one.records.applied() != one.copied)
      for (const auto& known : bundles_)
        if (one.copied.covers(known.first)) (void)one.records.apply(read(known, one));
  }

  static entry read(const std::pair<const dot, std::string>& known, const replica& by) {
    entry made;
    const auto more = entry_batch_reader{known.second, by.records.bases()}.next(made);
    EXPECT_TRUE(more && *more);
    return made;
  }

  void tell_what_all_have() {
    auto everywhere = replicas_[0].records.applied();
    for (const auto& each : replicas_) everywhere.intersect(each.records.applied());
    for (auto& each : replicas_) each.records.set_stable_vector(everywhere);
  }

  void take(replica& one, const std::pair<const dot, std::string>& known,
            std::vector<conflict>* met) {
    const auto done = one.records.apply(read(known, one), met);
    ASSERT_TRUE(done);
    ASSERT_EQ(*done, apply_outcome::applied);
    one.log.push_back(&known);
  }

  /// Whether `to` lacks what this log has forgotten.
  static bool trimmed_for(const replica& from, const replica& to) {
    std::set<dot> there;
    for (const auto* each : from.log) there.insert(each->first);
    for (const auto& last : from.records.applied().dots())
      for (auto n = to.records.applied()[last.origin] + 1; n <= last.number; ++n)
        if (!there.contains({last.origin, n})) return true;
    return false;
  }

  /// Entries in this log's order, or a piece of a snapshot where the log was trimmed. What an old
  /// copy of a disk has brought is taken before.
  void send(replica& from, replica& to, std::size_t most) {
    if (trimmed_for(from, to)) {
      const bool first = !from.records.applied().covers(to.brought) && !trimmed_for(to, from);
      return first ? send(to, from, 1000) : send_piece(from, to);
    }
    for (const auto* each : from.log) {
      if (to.records.applied().covers(each->first)) continue;
      if (most-- == 0) return;
      std::vector<conflict> met;
      take(to, *each, &met);
      conflicts += met.size();
    }
  }

  void send_piece(replica& from, replica& to) {
    if (!from.records.is_consistent()) return;
    if (to.sender != &from) to.next_slot = 0;
    to.sender = &from;
    std::string piece;
    scan_budget budget;
    to.next_slot = from.records.write_chunk(to.next_slot, 1, budget, piece);
    ASSERT_TRUE(to.records.merge_chunk(piece));
    const bool twice = below(4) == 0;
    if (twice) {
      ASSERT_TRUE(to.records.merge_chunk(piece));
    }
    if (to.next_slot == 0) ++snapshots;
  }

  void catch_up(replica& from, replica& to) {
    for (int i = 0; i < 1000 && !to.records.applied().covers(from.records.applied()); ++i)
      send(from, to, 1000);
  }

  std::mt19937_64 random_;
  std::map<dot, std::string> bundles_;
  std::vector<replica> replicas_;
};

}  // namespace understudy::crdt
