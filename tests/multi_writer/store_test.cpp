// A replica's store on a simulated disk whose jobs run when the test says so.
#include "actors/multi_writer/store.hpp"
#include "runtime/simulation/ports/sim_disk.hpp"
#include "tests/log/log_harness.hpp"

#include <gtest/gtest.h>

#include <random>

namespace understudy::multi_writer {
namespace {

using namespace std::chrono_literals;

class seeded_random final : public random_source {
 public:
  explicit seeded_random(std::uint64_t seed) : numbers_(seed) {}
  std::uint64_t next() override { return numbers_(); }

 private:
  std::mt19937_64 numbers_;
};

class no_log final : public log_sink {
 public:
  void write(severity, std::string_view, std::initializer_list<log_field>) override {}
};

class node {
 public:
  explicit node(const std::string& name) : name_(name) {
    with_.clock = clock;
    with_.executor = jobs;
    with_.log = std::make_shared<no_log>();
    with_.random = std::make_shared<seeded_random>(static_cast<std::uint64_t>(name[0]));
    of_.limits.log = {.segment_bytes = 4096, .cache_bytes = 1024};
    of_.limits.retain = {.bytes = 0};
    of_.limits.chunk_bytes = 4096;
    open();
  }

  void open() {
    own.reset();
    jobs->drop_all();
    with_.disk = sim::make_disk_port(std::make_shared<sim::disk_access>(image));
    auto opened = store::open(with_, name_, of_);
    if (!opened) throw std::runtime_error{opened.error().text};
    own = std::move(*opened);
    own->attach(test::new_owner(),
                {[] {}, [this](const failure& why) { failures.push_back(why.text); }});
  }
  void put(const std::string& key) {
    crdt::request_view view{own->records(), clock->wall_ms()};
    view.put(key, std::string(200, '.'));
    (void)own->write(view, {});
    (void)own->flush_batch();
    jobs->run_all();
  }
  void put_many(int count) {
    for (int i = 0; i < count; ++i) put(std::to_string(i));
  }
  void copy_all() {
    do {
      (void)own->append_snapshot_chunk();
    } while (own->is_snapshotting());
    jobs->run_all();
    put("after");  // what is forgotten then is deleted
  }
  std::vector<log_entry> read(log_index first, std::size_t bytes_max = 1) {
    std::vector<log_entry> found;
    own->read(first, bytes_max, [&](const auto& read) {
      if (read) found = *read;
    });
    jobs->run_all();
    return found;
  }
  /// All that its log has, in its order.
  void give(node& other) {
    std::vector<crdt::conflict> met;
    for (auto next = own->log().first_index(); next <= own->log().last_index();) {
      const auto some = read(next, 1 << 20);
      ASSERT_FALSE(some.empty());
      for (const auto& each : some) {
        if (record_type_of(*each.bytes) != log_record_type::entry_batch) continue;
        const auto taken = other.own->apply_remote_batch(each.bytes, met);
        ASSERT_TRUE(taken.error.empty() && taken.blocked_at.none()) << taken.error;
      }
      next = some.back().index.next();
    }
    other.jobs->run_all();
  }

  std::shared_ptr<test::manual_executor> jobs = std::make_shared<test::manual_executor>();
  std::shared_ptr<test::manual_clock> clock = std::make_shared<test::manual_clock>();
  std::vector<std::string> failures;
  sim::disk_image image{sim::random_stream{1}};
  std::unique_ptr<store> own;

 private:
  std::string name_;
  ports with_;
  group of_{.service = service{"n"}, .directory = "n/leaders/log"};
};

// A bundle may go to the disk before all of it is applied. A log that had an entry which cannot be
// applied would count as damaged at the next start.
TEST(Store, LogsOfABundleOnlyWhatCanBeApplied) {
  using crdt::entry;
  const std::vector<std::pair<std::function<void(entry&)>, std::uint64_t>> last_entries{
      {[](entry&) {}, 3},
      {[](entry& early) {
         early.context.advance_to({{8}, 1});
       },
       2},
      {[](entry& after_gap) {
         after_gap.context.advance_to({{7}, after_gap.id.number++});
       },
       2},
      {[](entry& malformed) { malformed.changes[0].kind = crdt::change_kind::merge; }, 2}};
  for (const auto& [alter, applied] : last_entries) {
    auto bundle = std::make_shared<std::string>();
    crdt::entry_batch_writer writer{*bundle};
    entry next{{{7}, 0}, {1}, "b", {}, {{crdt::change_kind::put, "k", "\xff", {}}}, {}};
    for (int i = 1; i <= 3; ++i) {
      next.context.advance_to(next.id);
      ++next.id.number;
      if (i == 3) alter(next);
      writer.add(next);
    }
    node a{"a"};
    std::vector<crdt::conflict> met;
    (void)a.own->apply_remote_batch(bundle, met);
    EXPECT_EQ(a.own->changed_at("k"), a.own->log().last_index());
    a.jobs->run_all();
    EXPECT_EQ(a.own->durable_vector()[{7}], applied);
    a.open();
    EXPECT_EQ(a.own->records().applied()[{7}], applied);
  }
}

// Only a second reading at the same place shows that it is the disk.
TEST(Store, EndsWhenOldEntriesAreDamaged) {
  node a{"a"};
  a.put_many(50);
  const auto oldest = a.image.list("n/leaders/log").front();
  EXPECT_FALSE(a.read({2}).empty());
  for (std::uint64_t offset = 300; offset < 3000; offset += 100)
    ASSERT_TRUE(a.image.corrupt_byte("n/leaders/log/" + oldest, offset));
  EXPECT_TRUE(a.read({2}).empty());
  EXPECT_FALSE(a.read({40}).empty());
  EXPECT_TRUE(a.failures.empty());
  EXPECT_TRUE(a.read({2}).empty());
  ASSERT_EQ(a.failures.size(), 1u);
  EXPECT_NE(a.failures[0].find(oldest), std::string::npos) << a.failures[0];
}

// Parts as a newer program gives them, or none at all: written to the log, they could not be read.
TEST(Store, RefusesRecordsThatItDoesNotKnow) {
  node a{"a"};
  a.put("x");
  const auto end = a.own->log().last_index();
  for (const std::string part : {"\x90more", ""}) {
    const auto taken = a.own->install_snapshot({std::make_shared<const std::string>(part)});
    ASSERT_FALSE(taken);
    EXPECT_EQ(taken.error().code, errc::newer_format);
  }
  EXPECT_EQ(a.own->log().last_index(), end);
  EXPECT_TRUE(a.failures.empty());
}

// Giving all records takes longer than writing as much as a log keeps: without what was written
// meanwhile they would have to be given again, for ever.
TEST(Store, KeepsItsLogForWhoIsGivenTheRecords) {
  node a{"a"};
  a.put_many(50);
  const auto from = a.own->next_index();
  a.own->pin_log(from);
  a.put_many(100);
  a.copy_all();
  EXPECT_GT(a.own->log().first_index(), log_index{1});
  EXPECT_LE(a.own->log().first_index(), from);
  a.clock->advance(11s);
  a.copy_all();
  EXPECT_GT(a.own->log().first_index(), from);
}

// Years of restarts: each start that writes is another origin, which all later entries have seen.
TEST(Store, EntriesStaySmallOverThousandsOfRestarts) {
  node a{"a"};
  for (int i = 0; i < 3000; ++i) {
    a.own->reset_origin();  // as a start does
    a.put("x");
  }
  const auto last = a.read(a.own->log().last_index());
  ASSERT_EQ(last.size(), 1u);
  EXPECT_LT(last[0].bytes->size(), 200 + 64 * 12 + 100u);
  const auto applied = a.own->records().applied();
  EXPECT_EQ(applied.dots().size(), 3000u);
  EXPECT_LE(applied.delta_size(), 65u);
  const auto content = a.own->records().fingerprint("x");
  a.open();
  EXPECT_EQ(a.own->records().applied(), applied);
  a.copy_all();
  a.open();
  EXPECT_EQ(a.own->records().fingerprint("x"), content);
  EXPECT_TRUE(a.own->records().applied().covers(applied));
}

// b's disk is as it was a thousand restarts ago, with an entry that nobody has got: both get what
// they lack, and neither takes anything for what it is not.
TEST(Store, AnOldCopyOfADiskFitsInAfterAThousandRestarts) {
  node a{"a"};
  node b{"b"};
  const auto restart = [](node& one) {
    one.own->reset_origin();
    one.put("x");
  };
  for (int i = 0; i < 100; ++i) restart(a);
  a.give(b);
  b.put("only b");
  b.put("x");
  for (int i = 0; i < 1000; ++i) restart(a);
  b.give(a);
  a.give(b);
  EXPECT_EQ(a.own->records().applied(), b.own->records().applied());
  for (const auto* key : {"x", "only b"}) {
    EXPECT_EQ(a.own->records().fingerprint(key), b.own->records().fingerprint(key)) << key;
    EXPECT_TRUE(a.own->records().contains(key));
  }
  EXPECT_EQ(a.own->records().siblings_of("x").size(), 2u) << "neither had seen the other's";
}

}  // namespace
}  // namespace understudy::multi_writer
