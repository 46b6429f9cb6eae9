// Whatever came in whatever order: what a replica holds is what follows from the set of entries
// that its vector covers, told by a second, naive implementation.
#include "tests/crdt/random_replicas.hpp"

namespace understudy::crdt {
namespace {

using model_value = std::pair<std::uint64_t, std::string>;        // stamp, value
using model = std::map<std::string, std::map<dot, model_value>>;  // key -> living versions

struct known_entry {
  std::uint64_t stamp;
  seen_numbers seen;
  std::map<std::string, std::optional<std::string>> left = {};  ///< by key, after all its changes
  bool clears = false;
};

class plain_records : public random_replicas {
 public:
  using random_replicas::random_replicas;

 private:
  /// What a handler is shown: with what it did before.
  static dot base_of(const replica& one, const dot& own, const known_entry& made,
                     const std::string& key) {
    const auto at = made.left.find(key);
    if (at != made.left.end()) return at->second ? own : dot{};
    return made.clears ? dot{} : one.records.get(key).id;
  }

  void write(replica& one) override {
    entry made{next_id(one), next_stamp(one), one.name, one.records.applied(), {}, {}};
    known_entry known{made.timestamp.value, seen_by(one)};
    std::vector<std::string> values;
    values.reserve(3);
    for (auto changes = 1 + below(3); changes > 0; --changes) {
      static const std::vector<std::string> keys{"x", "y", "z"};
      const auto& key = keys[below(keys.size())];
      const auto dice = below(10);
      if (dice == 0) {
        made.changes.push_back({change_kind::clear, {}, {}, {}});
        known.left.clear();
        known.clears = true;
      } else if (dice < 4) {
        made.changes.push_back({change_kind::erase, key, {}, base_of(one, made.id, known, key)});
        known.left[key] = std::nullopt;
      } else {
        values.push_back(std::to_string(below(1000)));
        made.changes.push_back(
            {change_kind::put, key, values.back(), base_of(one, made.id, known, key)});
        known.left[key] = values.back();
      }
    }
    entries_.emplace(made.id, std::move(known));
    commit(one, made);
  }

  /// What must be there: the versions that no other write had seen.
  model follows_from(const version_vector& applied) const {
    model living;
    for (const auto& [id, one] : entries_) {
      if (!applied.covers(id)) continue;
      for (const auto& [key, value] : one.left) {
        const auto replaces = [&, &of = id, &at = key](const auto& other) {
          return applied.covers(other.first) && had_seen(other.second.seen, of) &&
                 (other.second.clears || other.second.left.contains(at));
        };
        if (value && std::ranges::none_of(entries_, replaces))
          living[key][id] = {one.stamp, *value};
      }
    }
    return living;
  }

  void expect_right(const replica& one) override {
    model is;
    std::size_t count = 0;
    scan_budget budget{1 << 20};
    one.records.scan(0, budget, [&](std::string_view key, const record_store::winner& shown) {
      ++count;
      const auto versions = one.records.siblings_of(key);
      EXPECT_EQ(versions.front().value, *shown.value);
      for (const auto& each : versions)
        is[std::string{key}][each.id] = {each.timestamp.value, each.value};
      for (std::size_t i = 1; i < versions.size(); ++i)
        EXPECT_GE(std::tie(versions[i - 1].timestamp, versions[i - 1].node),
                  std::tie(versions[i].timestamp, versions[i].node));
    });
    EXPECT_EQ(is, follows_from(one.records.applied())) << one.name;
    EXPECT_EQ(count, one.records.size());
  }

  std::map<dot, known_entry> entries_;
};

TEST(Convergence, WhatIsThereFollowsFromTheSetOfEntries) {
  std::size_t snapshots = 0;
  std::size_t conflicts = 0;
  for (std::uint64_t seed = 0; seed < 3000 && !testing::Test::HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    plain_records replicas{seed};
    replicas.run();
    snapshots += replicas.snapshots;
    conflicts += replicas.conflicts;
  }
  EXPECT_GT(snapshots, 100u);
  EXPECT_GT(conflicts, 1000u);
}

}  // namespace
}  // namespace understudy::crdt
