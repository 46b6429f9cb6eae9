#pragma once
/// Base class for randomized convergence tests of the CRDT record store.
///
/// Two to four in-memory replicas take random steps, all derived from one seed. A replica writes,
/// sends a part of its log, trims its log, sends snapshot chunks between writes, creates a base
/// vector, restarts with a new origin, or restores an old backup of its disk. At the end, all
/// replicas exchange their entries and must converge. A derived class defines the writes and the
/// expected state.
///
/// Every other seed is a run with many restarts, backups and stable vectors, so that counters are
/// compacted. In half of these runs, two replicas have the same node name, like a cloned machine.

#include "actors/replication/multi_writer/crdt/records.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <random>
#include <set>
#include <string>
#include <vector>

namespace understudy::crdt {

/// A version vector for the reference models, which deliberately share no code with
/// actors/replication/multi_writer/crdt/version_vector.hpp.
using seen_numbers = std::map<origin_id, std::uint64_t>;

inline bool had_seen(const seen_numbers& seen, const dot& of) {
  const auto at = seen.find(of.origin);
  return at != seen.end() && at->second >= of.number;
}

class random_replicas {
 public:
  explicit random_replicas(std::uint64_t seed) : random_(seed), restarts_often_(seed % 2 == 1) {
    for (std::uint64_t i = 0; i < 2 + random_() % 3; ++i) {
      replicas_.emplace_back();
      replicas_.back().name = static_cast<char>('a' + i);
      restart(replicas_.back());
    }
    if (seed % 4 == 3) replicas_.back().name = "a";
  }
  virtual ~random_replicas() = default;

  void run() {
    for (auto steps = 10 + random_() % (restarts_often_ ? 150 : 60); steps > 0; --steps) {
      if (restarts_often_ && below(3) == 0)
        restart_step();
      else
        step();
      check(any());
    }
    settle();
    for (auto& each : replicas_) {
      ASSERT_TRUE(each.records.is_consistent());
      EXPECT_EQ(each.records.applied(), replicas_[0].records.applied());
      EXPECT_EQ(each.records.usage().resets, 0u) << "all entries are stable";
      EXPECT_EQ(fingerprints_of(each), fingerprints_of(replicas_[0]));
      check(each);
    }
  }

  std::size_t snapshots = 0;
  std::size_t conflicts = 0;
  std::size_t restored_backups = 0;

 protected:
  struct replica {
    std::string name;
    origin_id origin;
    crdt::record_store records;
    hybrid_clock clock;
    std::vector<const std::pair<const dot, std::string>*> log;  ///< One batch per entry.
    std::uint32_t next_slot = 0;  ///< The next slot of the snapshot being received.
    replica* sender = nullptr;
    version_vector backup_vector = {};  ///< The version vector of the disk backup.
    std::vector<const std::pair<const dot, std::string>*> backup_log = {};
    version_vector restored_vector =
        {};                      ///< The version vector of the most recently restored backup.
    version_vector stable = {};  ///< The stable vector that `records` was last given.
  };

  /// Generates a random write on the replica and passes the entry to commit().
  virtual void write(replica& at) = 0;
  /// Checks that the replica's state matches the reference model for the entries that the replica's
  /// version vector covers.
  virtual void expect_matches_model(const replica& one) = 0;

  std::uint64_t below(std::uint64_t end) { return random_() % end; }
  static dot next_id(const replica& at) { return {at.origin, at.records.applied()[at.origin] + 1}; }
  hlc_timestamp next_timestamp(replica& at) {
    at.clock.observe(at.records.latest_timestamp());
    return at.clock.next(static_cast<std::int64_t>(below(50)));
  }
  static seen_numbers seen_by(const replica& at) {
    seen_numbers seen;
    for (const auto& each : at.records.applied().dots()) seen[each.origin] = each.number;
    return seen;
  }
  /// Returns true if the write `id`, which observed `seen`, was concurrent with a stable vector and
  /// lacked a stable entry. Only a replica with a restored backup can make such a write. A counter
  /// reset of this kind may cancel less than it observed (see counter_compaction.hpp).
  bool missed_stable_entry(const dot& id, const seen_numbers& seen) const {
    return std::ranges::any_of(stable_vectors_, [&](const published_vector& each) {
      return !each.applied.covers(id) &&
             std::ranges::any_of(each.stable.dots(),
                                 [&](const dot& last) { return !had_seen(seen, last); });
    });
  }
  /// Expects that the counters of the record `key`, which `at` has just incremented, have at most
  /// one stable contribution per node, if all earlier entries were stable.
  void expect_compacted(const replica& at, const dot& increment, std::string_view key) const {
    auto stable = at.stable;
    stable.advance_to(increment);
    if (!stable.covers(at.records.applied())) return;
    const auto record_cells = at.records.cells_of(key);
    for (const auto& each : record_cells.items())
      EXPECT_LE(each.contributions.size(), replicas_.size() + 1);
  }
  void commit(replica& at, const entry& new_entry) {
    std::string batch;
    entry_batch_writer{batch}.add(new_entry);
    std::vector<conflict> found_conflicts;
    apply_entry(at, *batches_.emplace(new_entry.id, std::move(batch)).first, &found_conflicts);
    EXPECT_THAT(found_conflicts, testing::IsEmpty());
  }

 private:
  struct published_vector {
    version_vector stable;
    version_vector applied;  ///< The entries of the replica that received `stable`.
  };

  static std::map<std::string, std::string> fingerprints_of(const replica& one) {
    std::map<std::string, std::string> all;
    scan_budget budget{1 << 20};
    one.records.scan(0, budget, [&](std::string_view key, const auto&) {
      all.emplace(key, one.records.fingerprint(key));
    });
    return all;
  }

  replica& any() { return replicas_[below(replicas_.size())]; }
  void restart(replica& one) { one.origin = {random_() | 1}; }
  void check(const replica& one) {
    if (one.records.is_consistent()) expect_matches_model(one);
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
      publish_stable_vector();
    else if (dice < 97 && one.records.is_consistent())
      create_base_vector(one);
    else if (dice < 98 && one.records.is_consistent())
      back_up_disk(one);
    else if (dice < 99 && !one.backup_vector.empty() && no_partial_snapshots())
      restore_backup(one);
    else
      one.log.erase(one.log.begin(),
                    one.log.begin() + static_cast<std::ptrdiff_t>(below(one.log.size() + 1)));
  }

  void restart_step() {
    auto& one = any();
    const auto dice = below(20);
    if (dice < 11)
      restart(one);
    else if (dice < 16)
      settle();
    else if (dice < 18 && one.records.is_consistent())
      back_up_disk(one);
    else if (dice == 19 && !one.backup_vector.empty() && no_partial_snapshots())
      restore_backup(one);
  }

  /// Exchanges all entries, which makes the entries stable.
  void settle() {
    for (std::size_t i = 0; i < replicas_.size(); ++i)
      for (auto& from : replicas_)
        for (auto& to : replicas_)
          if (&from != &to) catch_up(from, to);
    publish_stable_vector();
  }

  void create_base_vector(replica& at) {
    commit(at, {next_id(at),
                next_timestamp(at),
                at.name,
                at.records.applied(),
                {{change_kind::base_vector, {}, {}, {}}},
                {}});
  }

  static void back_up_disk(replica& one) {
    one.backup_vector = one.records.applied();
    one.backup_log = one.log;
  }

  /// Returns true if no replica has a partially merged snapshot. A backup is restored only then.
  /// Real replicas merge all chunks at once, so a real replica never keeps a part of a state that
  /// no replica has any longer.
  bool no_partial_snapshots() const {
    return std::ranges::all_of(replicas_,
                               [](const auto& each) { return each.records.is_consistent(); });
  }

  void restore_backup(replica& one) {
    ++restored_backups;
    one.records = {};
    one.stable = {};
    one.log = one.backup_log;
    one.restored_vector = one.backup_vector;
    one.sender = nullptr;
    restart(one);
    while (one.records.applied() != one.backup_vector)
      for (const auto& known : batches_)
        if (one.backup_vector.covers(known.first)) (void)one.records.apply(read(known, one));
  }

  static entry read(const std::pair<const dot, std::string>& known, const replica& by) {
    entry new_entry;
    const auto more = entry_batch_reader{known.second, by.records.bases()}.next(new_entry);
    EXPECT_TRUE(more && *more);
    return new_entry;
  }

  /// Gives the stable vector to each replica that has all entries of the other replicas, as
  /// record_store::set_stable_vector() requires.
  void publish_stable_vector() {
    auto stable = replicas_[0].records.applied();
    for (const auto& each : replicas_) stable.intersect(each.records.applied());
    for (auto& each : replicas_) {
      const auto is_covered = [&](const replica& other) {
        return each.records.applied().covers(other.records.applied());
      };
      if (!std::ranges::all_of(replicas_, is_covered)) continue;
      each.records.set_stable_vector(each.stable = stable);
      if (stable_vectors_.empty() || stable_vectors_.back().stable != stable)
        stable_vectors_.push_back({stable, each.records.applied()});
    }
  }

  void apply_entry(replica& one, const std::pair<const dot, std::string>& known,
                   std::vector<conflict>* found_conflicts) {
    const auto done = one.records.apply(read(known, one), found_conflicts);
    ASSERT_TRUE(done);
    ASSERT_EQ(*done, apply_outcome::applied);
    one.log.push_back(&known);
  }

  /// Returns true if `to` needs an entry that was trimmed from the log of `from`.
  static bool trimmed_for(const replica& from, const replica& to) {
    std::set<dot> there;
    for (const auto* each : from.log) there.insert(each->first);
    for (const auto& last : from.records.applied().dots())
      for (auto n = to.records.applied()[last.origin] + 1; n <= last.number; ++n)
        if (!there.contains({last.origin, n})) return true;
    return false;
  }

  /// Sends a bounded number of entries in log order, or a snapshot chunk if the sender has trimmed
  /// entries that the receiver needs. Before sending a chunk, the sender first fetches any missing
  /// entries from the receiver's restored backup.
  void send(replica& from, replica& to, std::size_t most) {
    if (trimmed_for(from, to)) {
      const bool first =
          !from.records.applied().covers(to.restored_vector) && !trimmed_for(to, from);
      return first ? send(to, from, 1000) : send_chunk(from, to);
    }
    for (const auto* each : from.log) {
      if (to.records.applied().covers(each->first)) continue;
      if (most-- == 0) return;
      std::vector<conflict> found_conflicts;
      apply_entry(to, *each, &found_conflicts);
      conflicts += found_conflicts.size();
    }
  }

  void send_chunk(replica& from, replica& to) {
    if (!from.records.is_consistent()) return;
    if (to.sender != &from) to.next_slot = 0;
    to.sender = &from;
    std::string chunk;
    scan_budget budget;
    to.next_slot = from.records.write_chunk(to.next_slot, 1, budget, chunk);
    ASSERT_TRUE(to.records.merge_chunk(chunk));
    const bool twice = below(4) == 0;
    if (twice) {
      ASSERT_TRUE(to.records.merge_chunk(chunk));
    }
    if (to.next_slot == 0) ++snapshots;
  }

  void catch_up(replica& from, replica& to) {
    for (int i = 0; i < 1000 && !to.records.applied().covers(from.records.applied()); ++i)
      send(from, to, 1000);
  }

  std::mt19937_64 random_;
  bool restarts_often_;
  std::vector<published_vector> stable_vectors_;
  std::map<dot, std::string> batches_;
  std::vector<replica> replicas_;
};

}  // namespace understudy::crdt
