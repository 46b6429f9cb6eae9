// Randomized convergence test for last-write-wins records. Regardless of the delivery order, a
// replica's state must depend only on the set of entries that the replica's version vector covers.
// A naive reference model computes the expected state.
#include "tests/actors/replication/multi_writer/crdt/random_replicas.hpp"
#include "tests/support/soak.hpp"

namespace understudy::crdt {
namespace {

using model_value = std::pair<std::uint64_t, std::string>;        // timestamp, value
using model = std::map<std::string, std::map<dot, model_value>>;  // key -> siblings

struct known_entry {
  std::uint64_t timestamp;
  seen_numbers seen;
  /// The final value of each key that the entry changed. nullopt means erased.
  std::map<std::string, std::optional<std::string>> final_values = {};
  bool clears = false;
};

class plain_records : public random_replicas {
 public:
  using random_replicas::random_replicas;

 private:
  /// Returns the dot of the version of `key` that a handler would read, taking the earlier changes
  /// of the same entry into account.
  static dot base_of(const replica& one, const dot& own, const known_entry& new_entry,
                     const std::string& key) {
    const auto at = new_entry.final_values.find(key);
    if (at != new_entry.final_values.end()) return at->second ? own : dot{};
    return new_entry.clears ? dot{} : one.records.get(key).id;
  }

  void write(replica& one) override {
    entry new_entry{next_id(one), next_timestamp(one), one.name, one.records.applied(), {}, {}};
    known_entry known{new_entry.timestamp.value, seen_by(one)};
    std::vector<std::string> values;
    values.reserve(3);
    for (auto changes = 1 + below(3); changes > 0; --changes) {
      static const std::vector<std::string> keys{"x", "y", "z"};
      const auto& key = keys[below(keys.size())];
      const auto dice = below(10);
      if (dice == 0) {
        new_entry.changes.push_back({change_kind::clear, {}, {}, {}});
        known.final_values.clear();
        known.clears = true;
      } else if (dice < 4) {
        new_entry.changes.push_back(
            {change_kind::erase, key, {}, base_of(one, new_entry.id, known, key)});
        known.final_values[key] = std::nullopt;
      } else {
        values.push_back(std::to_string(below(1000)));
        new_entry.changes.push_back(
            {change_kind::put, key, values.back(), base_of(one, new_entry.id, known, key)});
        known.final_values[key] = values.back();
      }
    }
    entries_.emplace(new_entry.id, std::move(known));
    commit(one, new_entry);
  }

  /// Returns the expected state after the entries in `applied`. A version survives unless a write
  /// to the same key, or a clear, has observed the version.
  model expected_state(const version_vector& applied) const {
    model siblings;
    for (const auto& [id, one] : entries_) {
      if (!applied.covers(id)) continue;
      for (const auto& [key, value] : one.final_values) {
        const auto replaces = [&, &of = id, &at = key](const auto& other) {
          return applied.covers(other.first) && had_seen(other.second.seen, of) &&
                 (other.second.clears || other.second.final_values.contains(at));
        };
        if (value && std::ranges::none_of(entries_, replaces))
          siblings[key][id] = {one.timestamp, *value};
      }
    }
    return siblings;
  }

  void expect_matches_model(const replica& one) override {
    model actual;
    std::size_t count = 0;
    scan_budget budget{1 << 20};
    one.records.scan(0, budget, [&](std::string_view key, const record_store::winner& winning) {
      ++count;
      const auto versions = one.records.siblings_of(key);
      EXPECT_EQ(versions.front().value, *winning.value);
      for (const auto& each : versions)
        actual[std::string{key}][each.id] = {each.timestamp.value, each.value};
      for (std::size_t i = 1; i < versions.size(); ++i)
        EXPECT_GE(std::tie(versions[i - 1].timestamp, versions[i - 1].node),
                  std::tie(versions[i].timestamp, versions[i].node));
    });
    EXPECT_EQ(actual, expected_state(one.records.applied())) << one.name;
    EXPECT_EQ(count, one.records.size());
  }

  std::map<dot, known_entry> entries_;
};

TEST(Convergence, StateDependsOnlyOnTheSetOfAppliedEntries) {
  std::size_t snapshots = 0;
  std::size_t conflicts = 0;
  for (std::uint64_t seed = 0; seed < test::soak_seeds(3000) && !testing::Test::HasFailure();
       ++seed) {
    SCOPED_TRACE(seed);
    plain_records replicas{seed};
    replicas.run();
    snapshots += replicas.snapshots;
    conflicts += replicas.conflicts;
  }
  EXPECT_GT(snapshots, test::soak_seeds(100));
  EXPECT_GT(conflicts, test::soak_seeds(1000));
}

}  // namespace
}  // namespace understudy::crdt
