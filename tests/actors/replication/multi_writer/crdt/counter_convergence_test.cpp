// Convergence tests for counter values that are set, incremented and erased, like the values of the
// kv application under SET, INCR, EXPIRE and DEL. The randomized test compares the replicas with a
// naive reference model that keeps every operation forever.
#include "actors/replication/multi_writer/crdt/request_view.hpp"
#include "tests/actors/replication/multi_writer/crdt/random_replicas.hpp"
#include "tests/support/soak.hpp"

#include <algorithm>

#include "tests/actors/replication/multi_writer/crdt/merges.capnp.h"

namespace understudy::crdt {
namespace {

const merge_plans& amount_plans() {
  static const merge_plans plans = [] {
    service s{"amounts"};
    s.kind<merges::Amount>("");
    return *merge_plans::from_service(s, conflict_policy::newest);
  }();
  return plans;
}

struct amount_operation {
  std::tuple<std::uint64_t, std::string, origin_id> order;  ///< Timestamp, node and origin.
  seen_numbers seen;
  /// The increment. nullopt means that the operation replaces all operations that it observed.
  std::optional<std::int64_t> adds = {};
  std::optional<std::string> sets = {};
};

std::string amount_in(const crdt::record_store& all, record_form* form = nullptr) {
  request_view view{all, 0, {}, amount_plans()};
  record<merges::Amount> found{view, "k"};
  if (form != nullptr) *form = all.get("k").form;
  return found.exists() ? found.read().getValue().cStr() : "none";
}

class amounts : public random_replicas {
 public:
  using random_replicas::random_replicas;
  std::size_t added = 0;
  std::size_t compactions = 0;

 private:
  std::vector<const amount_operation*> surviving_operations(const version_vector& applied) const {
    std::vector<const amount_operation*> surviving;
    for (const auto& [id, each] : operations_) {
      const auto replaces = [&, &of = id](const auto& other) {
        const auto& [other_id, by] = other;
        return applied.covers(other_id) && had_seen(by.seen, of) && !by.adds;
      };
      if (applied.covers(id) && std::ranges::none_of(operations_, replaces))
        surviving.push_back(&each);
    }
    return surviving;
  }

  const amount_operation* newest_value(const version_vector& applied) const {
    const amount_operation* newest = nullptr;
    for (const auto* each : surviving_operations(applied))
      if (each->sets && (newest == nullptr || newest->order < each->order)) newest = each;
    return newest;
  }

  std::string expected_value(const version_vector& applied) const {
    std::optional<std::int64_t> sum;
    for (const auto* each : surviving_operations(applied))
      if (each->adds) sum = sum.value_or(0) + *each->adds;
    const auto* newest = newest_value(applied);
    if (newest == nullptr) return sum ? std::to_string(*sum) : "none";
    if (*newest->sets == "text" || !sum) return *newest->sets;
    return std::to_string(std::stoll(*newest->sets) + *sum);
  }

  /// Changes the expiry time of `target` to a time that the test never reaches. The model ignores
  /// renewals, because a renewal must neither change the value nor undo a delete.
  void renew(record<merges::Amount>& target) { target.edit().setExpires(++expires_); }

  void write(replica& at) override {
    const auto timestamp = next_timestamp(at);
    amount_operation created{{timestamp.value, at.name, at.origin}, seen_by(at)};
    const auto before = amount_in(at.records);
    request_view view{at.records, 0, {}, amount_plans()};
    record<merges::Amount> target{view, "k"};
    const auto dice = below(before == "text" ? 6 : 24);
    const bool renews = dice < 3 && before != "none";
    if (renews) {
      renew(target);
    } else if (dice < 3 || dice >= 6) {
      const auto amount = static_cast<std::int64_t>(below(9)) - 4;
      const auto number = before == "none" ? 0 : std::stoll(before);
      target.edit().setValue(std::to_string(number + amount));
      created.adds = amount;
      ++added;
      if (dice == 6 && amount != 0) renew(target);
    } else if (dice < 5) {
      created.sets = below(3) == 0 ? "text" : std::to_string(below(100));
      target.reset().setValue(*created.sets);
    } else {
      target.erase();
    }
    target.flush();
    if (!view.has_changes()) return;
    const auto id = next_id(at);
    const auto changes = view.changes(id);
    const bool adds = created.adds.has_value();
    if (!renews) operations_.emplace(id, std::move(created));
    if (adds && !cell_delta::decode(changes[0].value)->changes.back().carries.empty())
      ++compactions;
    commit(at, {id, timestamp, at.name, at.records.applied(), changes, {}});
    if (adds) expect_compacted(at, id, "k");
  }

  void expect_matches_model(const replica& one) override {
    const auto& applied = one.records.applied();
    for (const auto& [id, each] : operations_)
      if (!each.adds && applied.covers(id) && missed_stable_entry(id, each.seen)) return;
    EXPECT_EQ(amount_in(one.records), expected_value(applied)) << one.name;
  }

  std::map<dot, amount_operation> operations_;
  std::int64_t expires_ = 1000;
};

TEST(CounterConvergence, StateDependsOnlyOnTheSetOfAppliedOperations) {
  std::size_t snapshots = 0;
  std::size_t added = 0;
  std::size_t compactions = 0;
  for (std::uint64_t seed = 0; seed < test::soak_seeds(2000) && !testing::Test::HasFailure();
       ++seed) {
    SCOPED_TRACE(seed);
    amounts replicas{seed};
    replicas.run();
    snapshots += replicas.snapshots;
    added += replicas.added;
    compactions += replicas.compactions;
  }
  EXPECT_GT(snapshots, test::soak_seeds(100));
  EXPECT_GT(added, test::soak_seeds(1000));
  EXPECT_GT(compactions, test::soak_seeds(1000));
}

TEST(CounterConvergence, OverwrittenValueIsStoredAsAPlainRecord) {
  record_store all;
  const auto run = [&](auto&& change) {
    request_view view{all, 0, {}, amount_plans()};
    record<merges::Amount> target{view, "k"};
    change(target);
    target.flush();
    const dot id{{1}, all.applied()[{1}] + 1};
    ASSERT_TRUE(all.apply({id, {id.number}, "a", all.applied(), view.changes(id), {}}));
  };
  record_form form{};
  run([](auto& value) { value.reset().setValue("5"); });
  EXPECT_EQ(amount_in(all, &form), "5");
  EXPECT_EQ(form, record_form::single);
  run([](auto& value) { value.edit().setValue("7"); });
  EXPECT_EQ(amount_in(all, &form), "7");
  EXPECT_EQ(form, record_form::cells);
  run([](auto& value) { value.edit().setExpires(9); });
  EXPECT_EQ(amount_in(all, &form), "7");
  run([](auto& value) { value.reset().setValue("8"); });
  EXPECT_EQ(amount_in(all, &form), "8");
  EXPECT_EQ(form, record_form::single);
}

/// A replica that accepts writes and logs its own entries, so that other replicas can apply the
/// entries in order.
class leader {
 public:
  leader(std::string name, std::uint64_t origin) : name_(std::move(name)), origin_{origin} {}

  void add(const std::string& key, std::int64_t amount) {
    const auto before = value(key);
    const auto number = before == "none" ? 0 : std::stoll(before);
    write(key, [&](auto& target) { target.edit().setValue(std::to_string(number + amount)); });
  }
  void set(const std::string& key, const std::string& to) {
    write(key, [&](auto& target) { target.reset().setValue(to); });
  }
  void erase(const std::string& key) {
    write(key, [](auto& target) { target.erase(); });
  }
  std::string value(const std::string& key) const {
    request_view view{records, 0, {}, amount_plans()};
    record<merges::Amount> found{view, key};
    return found.exists() ? found.read().getValue().cStr() : "none";
  }
  void sync_from(const leader& other) {
    for (auto& next = next_entry_[&other]; next < other.log_.size(); ++next) {
      entry read;
      ASSERT_TRUE(*entry_batch_reader{*other.log_[next]}.next(read));
      ASSERT_EQ(*records.apply(read), apply_outcome::applied);
    }
  }

  void restart() { origin_.value += 100; }
  void make_all_stable() { records.set_stable_vector(records.applied()); }

  crdt::record_store records;

 private:
  template <class F>
  void write(const std::string& key, F&& change) {
    request_view view{records, 0, {}, amount_plans()};
    record<merges::Amount> target{view, key};
    change(target);
    target.flush();
    const dot id{origin_, records.applied()[origin_] + 1};
    const entry created{
        id, {records.latest_timestamp().value + 1}, name_, records.applied(), view.changes(id), {}};
    log_.push_back(std::make_unique<std::string>());
    entry_batch_writer{*log_.back()}.add(created);
    ASSERT_TRUE(records.apply(created));
  }

  std::string name_;
  origin_id origin_;
  std::vector<std::unique_ptr<std::string>> log_;
  std::map<const leader*, std::size_t> next_entry_;
};

// Replica c increments ten counters and is then partitioned from a and b. However often a and b
// overwrite counters, their reset logs keep only the ten totals of c, plus the totals of a and b
// that are not yet stable.
TEST(CounterConvergence, PartitionedReplicaCostsOneResetLogEntryPerCounter) {
  leader a{"a", 1};
  leader b{"b", 2};
  leader c{"c", 3};
  const auto shared = [](int i) { return "shared" + std::to_string(i % 10); };
  for (int i = 0; i < 10; ++i) c.add(shared(i), 5);
  for (auto* each : {&a, &b}) each->sync_from(c);
  std::size_t most = 0;
  for (int i = 0; i < 1000; ++i) {
    const auto own = "own" + std::to_string(i);
    a.add(shared(i), 1);
    a.add(own, 1);
    b.sync_from(a);
    b.set(shared(i), std::to_string(i));
    b.erase(own);
    a.sync_from(b);
    most = std::max({most, a.records.usage().resets, b.records.usage().resets});
  }
  EXPECT_GE(most, 10u);
  EXPECT_LE(most, 20u);
  c.add(shared(0), 3);
  std::string all;
  scan_budget budget{1 << 20};
  ASSERT_EQ(a.records.write_chunk(0, 1 << 20, budget, all), 0u);
  ASSERT_TRUE(c.records.merge_chunk(all));
  a.sync_from(c);
  for (const auto* each : {&a, &c}) {
    EXPECT_EQ(each->value(shared(0)), "993") << "b set 990, and c concurrently added 3";
    EXPECT_EQ(each->value(shared(1)), "991");
    EXPECT_EQ(each->value("own7"), "none");
  }
}

TEST(CounterConvergence, SizeDoesNotGrowWithRestarts) {
  leader a{"a", 1};
  leader b{"b", 2};
  for (int i = 0; i < 100; ++i) {
    for (auto* each : {&a, &b}) each->add("n", 1);
    a.sync_from(b);
    b.sync_from(a);
    for (auto* each : {&a, &b}) each->make_all_stable();
    for (auto* each : {&a, &b}) each->restart();
  }
  EXPECT_EQ(a.value("n"), "200");
  EXPECT_EQ(a.records.fingerprint("n"), b.records.fingerprint("n"));
  EXPECT_EQ(a.records.cells_of("n").items().at(0).contributions.size(), 4u);
}

// The clone has a copy of a's disk and a's name. Both compact the counter, while b resets it.
TEST(CounterConvergence, ConcurrentCompactionsCountOnceAndYieldToAReset) {
  leader a{"a", 1};
  leader clone{"a", 2};
  leader b{"b", 3};
  for (int i = 0; i < 3; ++i) {
    a.add("n", 10);
    a.restart();
  }
  for (auto* each : {&clone, &b}) each->sync_from(a);
  for (auto* each : {&a, &clone}) {
    each->make_all_stable();
    each->add("n", 1);
  }
  b.set("n", "500");
  a.sync_from(clone);
  EXPECT_EQ(a.value("n"), "32");
  a.sync_from(b);
  b.sync_from(clone);
  b.sync_from(a);
  for (const auto* each : {&a, &b}) EXPECT_EQ(each->value("n"), "502");
}

// merging_test.cpp checks the same saturation for a counter field in a record with several fields.
TEST(CounterConvergence, CounterSaturatesAtInt64Max) {
  leader a{"a", 1};
  leader b{"b", 2};
  a.set("n", "9223372036854775800");
  b.sync_from(a);
  a.add("n", 6);
  b.add("n", 7);
  a.sync_from(b);
  b.sync_from(a);
  for (const auto* each : {&a, &b}) EXPECT_EQ(each->value("n"), "9223372036854775807");
  b.add("n", -2);
  a.sync_from(b);
  for (const auto* each : {&a, &b}) EXPECT_EQ(each->value("n"), "9223372036854775805");
}

}  // namespace
}  // namespace understudy::crdt
