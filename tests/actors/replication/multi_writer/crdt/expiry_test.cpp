// Tests how the value, the increments and the expiry time of a record merge. The operations imitate
// the commands and the expiry sweep of the kv service.
#include "actors/replication/multi_writer/crdt/request_view.hpp"
#include "tests/actors/replication/multi_writer/crdt/random_replicas.hpp"
#include "tests/support/soak.hpp"

#include <array>
#include <deque>
#include <functional>

#include "tests/actors/replication/multi_writer/crdt/merges.capnp.h"

namespace understudy::crdt {
namespace {

const merge_plans& expiry_plans() {
  static const merge_plans plans = [] {
    service s{"expiry"};
    s.kind<merges::Amount>("");
    return *merge_plans::from_service(s, conflict_policy::newest);
  }();
  return plans;
}

/// One request on the key "k".
class key_request {
 public:
  key_request(const record_store& store, std::int64_t now_ms)
      : view_(store, now_ms, {}, expiry_plans()) {}

  void set(const std::string& value, std::int64_t ttl_ms = 0) {
    auto fresh = key_.reset();
    fresh.setValue(value);
    fresh.setExpires(ttl_ms == 0 ? 0 : view_.now_ms() + ttl_ms);
  }
  std::int64_t increment() {
    const bool was_live = is_live();
    const auto value = was_live ? std::stoll(key_.read().getValue().cStr()) + 1 : 1;
    if (!was_live) key_.edit().setExpires(0);
    key_.edit().setValue(std::to_string(value));
    return value;
  }
  void expire(std::int64_t ttl_ms) {
    if (is_live()) key_.edit().setExpires(view_.now_ms() + ttl_ms);
  }
  void erase() { key_.erase(); }
  void await_renewals(const peer_horizon& peer) { view_.await_renewals({peer}); }
  void sweep() {
    bool is_visited = false;
    scan_budget budget{1 << 20};
    view_.scan(0, budget, [&](std::string_view, std::string_view) { is_visited = true; });
    if (is_visited && !is_live()) erase();
  }
  /// Returns "nil", or the value and the remaining time.
  std::string show() {
    if (!is_live()) return "nil";
    const auto expires = key_.read().getExpires();
    return key_.read().getValue().cStr() +
           (expires == 0 ? " forever" : " for " + std::to_string(expires - view_.now_ms()));
  }
  std::vector<change> changes(const dot& id) {
    key_.flush();
    return view_.changes(id);
  }

 private:
  bool is_live() {
    const auto expires = key_.read().getExpires();
    return key_.exists() && (expires == 0 || expires > view_.now_ms());
  }

  request_view view_;
  record<merges::Amount> key_{view_, "k"};
};

using key_handler = std::function<void(key_request&)>;

/// Two replicas, 0 and 1, that exchange entries only in sync().
class Expiry : public testing::Test {
 protected:
  void run(std::size_t at, const key_handler& handler) {
    auto& store = stores_[at];
    key_request request{store, now_ms_};
    handler(request);
    const dot id{{at + 1}, store.applied()[{at + 1}] + 1};
    const entry written{
        id, {batches_.size() + 1}, at == 0 ? "a" : "b", store.applied(), request.changes(id), {}};
    entry_batch_writer{batches_.emplace_back()}.add(written);
    ASSERT_TRUE(store.apply(written));
  }
  void count(std::size_t at, int times, std::int64_t ttl_ms = 0) {
    for (int i = 0; i < times; ++i)
      run(at, [&](auto& key) {
        key.increment();
        if (ttl_ms != 0) key.expire(ttl_ms);
      });
  }
  /// Exchanges all entries, which makes the entries stable.
  void sync() {
    for (std::size_t at = 0; at < 2; ++at) {
      for (const auto& each : batches_) {
        entry read;
        ASSERT_TRUE(*entry_batch_reader{each}.next(read));
        ASSERT_TRUE(stores_[at].apply(read, &conflicts_[at]));
      }
      stores_[at].set_stable_vector(stores_[at].applied());
    }
  }
  std::string merged() {
    sync();
    EXPECT_EQ(stores_[0].fingerprint("k"), stores_[1].fingerprint("k"));
    return key_request{stores_[0], now_ms_}.show();
  }

  std::int64_t now_ms_ = 1;
  std::array<record_store, 2> stores_;
  std::array<std::vector<conflict>, 2> conflicts_;
  std::deque<std::string> batches_;
};

TEST_F(Expiry, IncrementThatSurvivesTheSweepStillExpires) {
  count(0, 1, 3);
  sync();
  count(1, 1);
  now_ms_ += 3;
  run(0, &key_request::sweep);
  EXPECT_EQ(stores_[0].size(), 0u);
  EXPECT_EQ(merged(), "nil");
  run(0, &key_request::sweep);
  EXPECT_EQ(stores_[0].size(), 0u);
}

TEST_F(Expiry, IncrementThatSurvivesADeleteKeepsTheExpiry) {
  run(0, [](auto& key) { key.set("10", 30); });
  sync();
  count(1, 2);
  run(0, &key_request::erase);
  EXPECT_EQ(merged(), "2 for 30");
}

TEST_F(Expiry, SweepWaitsForIncrementsThatMissedTheExpiry) {
  count(0, 1);
  sync();
  run(0, [](auto& key) { key.expire(3); });
  count(1, 1);
  now_ms_ += 3;
  run(0, &key_request::sweep);
  EXPECT_EQ(merged(), "nil");
  run(0, &key_request::sweep);
  EXPECT_EQ(stores_[0].size(), 0u);
}

TEST_F(Expiry, SweepWaitsAtMostAnHour) {
  count(0, 1, 3);
  now_ms_ += 3 + 60 * 60 * 1000;
  run(0, &key_request::sweep);
  EXPECT_EQ(stores_[0].size(), 0u);
}

TEST_F(Expiry, IncrementsWithRenewalsAreSummedUntilTheLatestExpiry) {
  count(0, 30, 600);
  now_ms_ += 100;
  count(1, 12, 600);
  EXPECT_EQ(merged(), "42 for 600");
  now_ms_ += 599;
  EXPECT_EQ(merged(), "42 for 1");
  for (const auto& each : conflicts_) EXPECT_THAT(each, testing::IsEmpty());
}

TEST_F(Expiry, ConcurrentRestartsOfAnExpiredCounterAreSummed) {
  count(0, 5, 10);
  sync();
  now_ms_ += 10;
  count(0, 2, 10);
  count(1, 3);
  EXPECT_EQ(merged(), "5 for 10");
}

TEST_F(Expiry, IncrementsOfAnExpiredRecordDoNotCountInTheNextRecord) {
  count(0, 1, 10);
  sync();
  count(1, 50, 10);
  now_ms_ += 20;
  count(0, 2, 10);
  EXPECT_EQ(merged(), "2 for 10");
  count(1, 1);
  EXPECT_EQ(merged(), "3 for 10");
}

TEST_F(Expiry, RenewalKeepsAConcurrentValue) {
  run(0, [](auto& key) { key.set("empty", 600); });
  sync();
  run(0, [](auto& key) { key.set("book", 600); });
  run(1, [](auto& key) { key.expire(900); });
  EXPECT_EQ(merged(), "book for 900");
  now_ms_ += 700;
  EXPECT_EQ(merged(), "book for 200");
  EXPECT_THAT(conflicts_[1], testing::SizeIs(1)) << "the value might have overridden the renewal";
}

/// Returns a sweep of a replica that has last heard from its peer at the time 1.
void sweep_while_cut_off(key_request& key) {
  key.await_renewals({1, 1});
  key.sweep();
}

TEST_F(Expiry, RenewalSurvivesAConcurrentSweep) {
  run(0, [](auto& key) { key.set("book", 10); });
  sync();
  run(1, [](auto& key) { key.expire(900); });
  now_ms_ += 10;
  run(0, sweep_while_cut_off);
  EXPECT_EQ(merged(), "book for 890");
}

TEST_F(Expiry, SweepWaitsForRenewalsForAsLongAsThePeerIsSilent) {
  run(0, [](auto& key) { key.set("book", 10); });
  now_ms_ += 30 * 24 * 3'600'000LL;
  run(0, sweep_while_cut_off);
  EXPECT_EQ(stores_[0].size(), 1u);
}

TEST_F(Expiry, RenewalDoesNotUndoAConcurrentDelete) {
  const std::vector<key_handler> creators{[](auto& key) { key.set("in", 600); },
                                          [](auto& key) { key.set("in"); },
                                          &key_request::increment};
  for (const auto& create : creators) {
    run(0, create);
    sync();
    run(1, [](auto& key) { key.expire(900); });
    run(1, [](auto& key) { key.expire(950); });
    run(0, &key_request::erase);
    EXPECT_EQ(merged(), "nil");
    run(0, &key_request::sweep);
    EXPECT_EQ(stores_[0].size(), 0u);
  }
}

TEST_F(Expiry, RenewalDoesNotRestoreAValueThatWasOverwrittenAndDeleted) {
  run(0, [](auto& key) { key.set("10", 600); });
  sync();
  run(1, [](auto& key) { key.expire(900); });
  run(0, [](auto& key) { key.set("20", 600); });
  run(0, &key_request::erase);
  EXPECT_EQ(merged(), "nil");
  count(1, 1);
  EXPECT_EQ(merged(), "1 forever");
}

TEST_F(Expiry, ConcurrentIncrementDoesNotUndoAShorterExpiry) {
  count(0, 1, 900);
  sync();
  run(0, [](auto& key) { key.expire(10); });
  count(1, 1);
  EXPECT_EQ(merged(), "2 for 10");
}

TEST_F(Expiry, RenewalDoesNotHideTheConflictOfItsVersion) {
  run(0, [](auto& key) { key.set("older", 10); });
  run(1, [](auto& key) { key.set("newer", 10); });
  run(0, [](auto& key) { key.expire(20); });
  EXPECT_EQ(merged(), "newer for 20");
  for (const auto& each : conflicts_) EXPECT_EQ(each.size(), 1u);
}

/// Replicas that run the usual rate limiter, which sets the expiry only if INCR returns 1.
class rate_limiters : public random_replicas {
 public:
  using random_replicas::random_replicas;

  std::size_t sweeps = 0;

 private:
  bool run_at(replica& at, const key_handler& handler) {
    key_request request{at.records, now_ms_};
    handler(request);
    const auto id = next_id(at);
    auto changes = request.changes(id);
    if (changes.empty()) return false;
    commit(at, {id, next_timestamp(at), at.name, at.records.applied(), std::move(changes), {}});
    return true;
  }

  void write(replica& at) override {
    now_ms_ += static_cast<std::int64_t>(below(4));
    if (below(2) == 0) {
      sweeps += run_at(at, &key_request::sweep) ? 1 : 0;
      return;
    }
    std::int64_t count = 0;
    run_at(at, [&](auto& key) { count = key.increment(); });
    if (count != 1) return;
    run_at(at, [](auto& key) { key.expire(5); });
    expiry_writes_.push_back({at.origin, at.records.applied()[at.origin]});
  }

  /// A counter may lack an expiry only while the write of an expiry is on its way, or was lost with
  /// a disk.
  void expect_matches_model(const replica& one) override {
    const auto is_applied = [&](const dot& id) { return one.records.applied().covers(id); };
    if (restored_backups > 0 || !std::ranges::all_of(expiry_writes_, is_applied)) return;
    EXPECT_THAT(key_request(one.records, now_ms_).show(),
                testing::Not(testing::EndsWith("forever")));
  }

  std::int64_t now_ms_ = 1;
  std::vector<dot> expiry_writes_;
};

TEST(ExpiryConvergence, CounterNeverLosesItsExpiry) {
  std::size_t sweeps = 0;
  for (std::uint64_t seed = 0; seed < test::soak_seeds(2000) && !testing::Test::HasFailure();
       ++seed) {
    SCOPED_TRACE(seed);
    rate_limiters replicas{seed};
    replicas.run();
    sweeps += replicas.sweeps;
  }
  EXPECT_GT(sweeps, test::soak_seeds(500));
}

}  // namespace
}  // namespace understudy::crdt
