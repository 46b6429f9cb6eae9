// Model-based property test for the segmented log on a simulated disk. The test applies random
// operations, disk faults and crashes, and compares the log with a model after every recovery. A
// failure prints its seed. Set UNDERSTUDY_SEED=<seed> to run only that seed.
#include "tests/runtime/storage/log/simulated_log.hpp"

#include <algorithm>
#include <cstdlib>

namespace understudy::test {
namespace {

using entries = std::vector<std::pair<std::uint64_t, std::string>>;  // epoch, bytes

/// The contents of a log. The first entry has index base + 1.
struct content {
  std::uint64_t base = 0;
  entries all;

  std::uint64_t last() const { return base + all.size(); }
  void resize(std::uint64_t last) { all.resize(last - base); }
  /// Returns true if `other` equals these contents after the removal of a prefix.
  bool has_suffix(const content& other) const {
    if (other.base < base || other.base > last()) return false;
    return std::equal(all.begin() + static_cast<std::ptrdiff_t>(other.base - base), all.end(),
                      other.all.begin(), other.all.end());
  }
};

/// The states that the log may have after a crash. The recovered log must equal one of the states
/// since the last state known to be durable, possibly with a compacted prefix.
struct model {
  std::vector<content> states{{}};          ///< Element 0 is known to be durable.
  std::vector<understudy::vote> votes{{}};  ///< Element 0 is known to be durable.

  bool allows(const content& found, std::uint64_t compacted) const {
    return std::any_of(states.begin(), states.end(), [&](const content& s) {
      return s.has_suffix(found) && found.base <= std::max(s.base, compacted);
    });
  }
  bool allows(const understudy::vote& found) const {
    return std::any_of(votes.begin(), votes.end(), [&](const understudy::vote& v) {
      return v.epoch == found.epoch && v.candidate == found.candidate;
    });
  }
};

class random_run : simulated_log {
 public:
  explicit random_run(std::uint64_t seed) : simulated_log(seed), random_(seed * 2 + 1) {
    options.segment_bytes = random_.between(std::uint64_t{200}, std::uint64_t{3000});
    options.cache_bytes = random_.between(std::uint64_t{0}, std::uint64_t{2000});
    if (random_.bernoulli(0.5)) options.sync_interval = interval;
  }

  void play(int crashes) {
    open();
    for (int i = 0; i < crashes && !testing::Test::HasFailure(); ++i) {
      auto steps = random_.between(std::uint64_t{1}, std::uint64_t{60});
      for (std::uint64_t step = 0; step < steps; ++step) act();
      crash_and_recover();
    }
  }

 private:
  void act() {
    switch (random_.between(std::uint64_t{0}, std::uint64_t{16})) {
      case 0:
      case 1:
      case 2:
      case 3: return append_some();
      case 4: return truncate();
      case 5: return vote();
      case 6:
      case 7: items->run_on_lane(lane::log); return;
      case 8: items->run_on_lane(lane::bulk); return;
      case 9: items->deliver_completion(); return update_durable_state();
      case 10: return run_and_check();
      case 11:
        return image.capacity(image.used_bytes() +
                              random_.between(std::uint64_t{1}, std::uint64_t{3000}));
      case 12: return compact();
      case 13: return reset_after_snapshot();
      case 14: time->advance(interval); return;
      case 15: items->run_on_lane(lane::sync); return;
      default: return change_owner();
    }
  }

  void append_some() {
    auto count = random_.between(std::uint64_t{1}, std::uint64_t{4});
    for (std::uint64_t i = 0; i < count; ++i) {
      auto size =
          random_.bernoulli(0.05) ? 5000 : random_.between(std::uint64_t{0}, std::uint64_t{300});
      std::string text(size, static_cast<char>(random_.next()));
      current_.all.emplace_back(epoch_, text);
      append(epoch_, text);
      model_.states.push_back(current_);
    }
  }
  void truncate() {
    auto last = random_.between(log->first_index().value - 1, current_.last());
    if (last == current_.last()) return;
    log->truncate_after({last});
    current_.resize(last);
    model_.states.push_back(current_);
    ++epoch_;
  }
  void compact() {
    auto up_to = random_.between(log->first_index().value - 1, log->synced_index().value);
    log->compact({up_to}, {.bytes = random_.between(std::uint64_t{0}, std::uint64_t{4000})});
    EXPECT_LE(log->first_index().value, std::max(up_to, current_.base) + 1);
    compacted_ = std::max(compacted_, up_to);
  }
  void reset_after_snapshot() {
    if (!random_.bernoulli(0.2)) return;
    auto last = random_.between(log->first_index().value - 1, current_.last() + 50);
    ++epoch_;
    log->reset_after({last}, {epoch_});
    current_ = {last, {}};
    reset_pending_ = true;
    model_.states.push_back(current_);
  }
  void vote() {
    ++epoch_;
    understudy::vote v{{epoch_}, {random_.between(std::uint64_t{0}, std::uint64_t{3})}};
    model_.votes.push_back(v);
    auto position = model_.votes.size() - 1;
    auto incarnation = incarnation_;
    log->store_vote(v, [this, position, incarnation] {
      if (incarnation == incarnation_) vote_durable_ = std::max(vote_durable_, position);
    });
  }
  void change_owner() {
    if (random_.bernoulli(0.5)) items->kill(owner);
    owner = new_owner_handle();
    attach();
  }
  caf::actor new_owner_handle() {
    // Alternates between two actors, and creates a new actor only to replace a killed actor.
    if (spare_ && !items->dead(spare_)) return std::exchange(spare_, owner);
    spare_ = items->dead(owner) ? caf::actor{} : owner;
    return new_owner();
  }

  void update_durable_state() {
    EXPECT_LE(log->durable_index().value, current_.last());
    EXPECT_EQ(log->last_index().value, current_.last());
    EXPECT_TRUE(log->is_idle() || failures.empty());
    EXPECT_LE(log->synced_index(), log->durable_index());
    if (log->synced_index().value == current_.last() && log->is_idle()) {
      model_.states = {current_};  // no truncation is in flight any longer
      model_.votes = {log->vote()};
      vote_durable_ = 0;
      reset_pending_ = false;
    }
  }
  void run_and_check() {
    image.heal();
    run();
    time->advance(std::chrono::milliseconds{600});
    run();
    time->advance(interval);  // syncs the entries that were waiting for disk space
    run();
    update_durable_state();
    ASSERT_TRUE(log->is_idle());
    ASSERT_EQ(log->durable_index().value, current_.last());
    ASSERT_EQ(log->synced_index().value, current_.last());
    ASSERT_TRUE(current_.has_suffix(read_contents()));
    if (log->first_index() <= log->last_index()) read_somewhere();
  }
  void read_somewhere() {
    auto first = random_.between(log->first_index().value, current_.last());
    auto bytes_max = random_.between(std::uint64_t{0}, std::uint64_t{1000});
    std::size_t got = 0;
    log->read({first}, bytes_max, [&](auto answer) {
      ASSERT_TRUE(answer) << answer.error().text;
      for (const auto& entry : *answer) {
        ASSERT_EQ(entry.index.value, first + got);
        ASSERT_EQ(*entry.bytes, current_.all[entry.index.value - current_.base - 1].second);
        ++got;
      }
    });
    run();
    EXPECT_GE(got, 1u);
  }

  content read_contents() {
    content found{log->first_index().value - 1, {}};
    auto ended = log->replay(log->first_index(), log->last_index(), [&](const log_entry& e) {
      found.all.emplace_back(e.epoch.value, *e.bytes);
    });
    EXPECT_TRUE(ended) << ended.error().text;
    return found;
  }

  void crash_and_recover() {
    if (random_.bernoulli(0.5)) {  // crash in the middle of a work item
      access->fail_after(random_.between(std::uint64_t{0}, std::uint64_t{12}));
      for (int i = 0; i < 4; ++i) {
        items->run_on_lane(lane::log);
        items->run_on_lane(lane::sync);
        items->run_on_lane(lane::bulk);
        if (random_.bernoulli(0.7)) items->deliver_completion();
      }
    } else if (random_.bernoulli(0.3)) {
      image.fail_syncs(0.5);
      append_some();
      run();
      time->advance(interval);
      run();
      image.heal();
    }
    auto durable_entries = current_;
    durable_entries.resize(log->durable_index().value);
    const auto synced = log->synced_index().value;
    image.heal();
    ++incarnation_;
    power_was_lost_ = false;
    crash_randomly();
    // The process can also crash during recovery.
    while (random_.bernoulli(0.3)) {
      access->fail_after(random_.between(std::uint64_t{0}, std::uint64_t{12}));
      auto opened = try_open();
      log = opened ? std::move(*opened) : nullptr;
      crash_randomly();
    }
    if (power_was_lost_) durable_entries.resize(synced);
    open();
    compare(durable_entries);
  }
  void crash_randomly() {
    if (random_.bernoulli(0.5)) {
      lose_power();
      power_was_lost_ = true;
    } else {
      kill();
    }
    if (options.sync_interval > duration{0})
      options.tail_state = power_was_lost_ ? unsynced_tail::lost : unsynced_tail::cached;
  }

  void compare(const content& durable_entries) {
    EXPECT_FALSE(*is_log_copied(*disk, directory)) << "a crash has raised a false alarm";
    auto found = read_contents();
    auto begin = found;
    if (found.last() >= durable_entries.last() && found.base <= durable_entries.last())
      begin.resize(durable_entries.last());
    EXPECT_TRUE(reset_pending_ || durable_entries.has_suffix(begin))
        << "a durable entry is lost: up to " << found.last() << " of " << durable_entries.last();
    EXPECT_TRUE(model_.allows(found, compacted_))
        << "holds " << found.base << " to " << found.last()
        << ", which matches no state since the last durable state";
    EXPECT_TRUE(model_.allows(log->vote())) << to_string(log->vote().epoch);
    EXPECT_GE(log->vote().epoch, model_.votes[vote_durable_].epoch) << "a durable vote was lost";
    EXPECT_EQ(log->durable_index(), log->last_index());
    for (std::size_t i = 0; i < found.all.size(); ++i)
      EXPECT_EQ(log->epoch_at({found.base + i + 1}), understudy::epoch{found.all[i].first});
    current_ = found;
    reset_pending_ = false;
    compacted_ = found.base;
    model_.states = {current_};
    model_.votes = {log->vote()};
    vote_durable_ = 0;
  }

  static constexpr auto interval = std::chrono::milliseconds{100};
  sim::random_stream random_;
  model model_;
  content current_;
  std::uint64_t compacted_ = 0;
  bool power_was_lost_ = false;
  /// True if reset_after() was called and is not yet known to be durable. A crash may then restore
  /// the earlier entries.
  bool reset_pending_ = false;
  std::uint64_t epoch_ = 1;
  std::size_t vote_durable_ = 0;
  int incarnation_ = 0;
  caf::actor spare_;
};

void play(std::uint64_t seed) {
  SCOPED_TRACE("seed " + std::to_string(seed));
  random_run{seed}.play(6);
}

TEST(ChangeLogProperty, RecoversAllDurableEntriesAndOnlyAppendedEntries) {
  if (const auto* one = std::getenv("UNDERSTUDY_SEED"))
    return play(std::strtoull(one, nullptr, 10));
  for (std::uint64_t seed = 1; seed <= 3000 && !testing::Test::HasFailure(); ++seed) play(seed);
}

}  // namespace
}  // namespace understudy::test
