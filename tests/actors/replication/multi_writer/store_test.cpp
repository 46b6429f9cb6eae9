// Tests a replica's store on a simulated disk. The test decides when disk work items run.
#include "actors/replication/multi_writer/log_exchange/peer_table.hpp"
#include "actors/replication/multi_writer/requests/request_executor.hpp"
#include "actors/replication/multi_writer/storage/log_compactor.hpp"
#include "actors/replication/multi_writer/storage/store.hpp"
#include "messages/text.hpp"
#include "runtime/node/limits/disk_limit.hpp"
#include "runtime/service/import_records.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"
#include "tests/runtime/storage/log/log_harness.hpp"
#include "tests/support/record_counter.hpp"

#include <gtest/gtest.h>

#include <random>

#include "tests/support/record_counter.capnp.h"

namespace understudy::multi_writer {
namespace {

using namespace std::chrono_literals;

class seeded_random final : public random_source {
 public:
  explicit seeded_random(std::uint64_t seed) : numbers_(seed) {}
  std::uint64_t next() override { return numbers_(); }
  std::uint64_t secret() override { return next(); }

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
    ports_.clock = clock;
    ports_.executor = items;
    ports_.log = std::make_shared<no_log>();
    ports_.random = std::make_shared<seeded_random>(static_cast<std::uint64_t>(name[0]));
    group_.limits.log = {.segment_bytes = 4096, .cache_bytes = 1024};
    group_.limits.retention = {.bytes = 0};
    group_.limits.snapshot_chunk_bytes = 4096;
    open();
  }

  void open() {
    compactor.reset();
    data.reset();
    items->drop_all();
    ports_.disk = sim::make_disk_port(std::make_shared<sim::disk_access>(image));
    auto opened = store::open(ports_, name_, group_);
    if (!opened) throw std::runtime_error{opened.error().text};
    data = std::move(*opened);
    compactor.emplace(*data, group_.limits, clock, std::make_shared<disk_limit>());
    data->attach(test::new_owner(),
                 {[this] { compactor->compact(); },
                  [this](const failure& reason) { failures.push_back(reason.text); }});
  }
  void put(const std::string& key) {
    crdt::request_view view{data->records(), clock->wall_ms()};
    view.put(key, std::string(200, '.'));
    (void)data->write(view, {});
    data->flush_batch();
    items->run_all();
  }
  void put_many(int count) {
    for (int i = 0; i < count; ++i) put(std::to_string(i));
  }
  void write_snapshot() {
    do {
      (void)compactor->append_chunk();
    } while (compactor->prepare_chunk(/*has_turn=*/true));
    items->run_all();
    put("after");  // The next sync deletes the compacted segments.
  }
  std::vector<log_entry> read(log_index first, std::size_t bytes_max = 1) {
    std::vector<log_entry> found;
    data->log().read(first, bytes_max, [&](const auto& read) {
      if (read) found = *read;
    });
    items->run_all();
    return found;
  }
  /// Applies all entries of this node's log to `other`, in log order.
  void replicate_to(node& other) {
    std::vector<crdt::conflict> conflicts;
    for (auto next = data->log().changes().first_index(); next <= data->log().last_index();) {
      const auto some = read(next, 1 << 20);
      ASSERT_FALSE(some.empty());
      for (const auto& each : some) {
        if (record_type_of(*each.bytes) != log_record_type::entry_batch) continue;
        const auto outcome = other.data->apply_remote_batch(each.bytes, conflicts);
        ASSERT_TRUE(outcome.error.empty() && !outcome.blocked) << outcome.error;
      }
      next = some.back().index.next();
    }
    other.items->run_all();
  }

  std::shared_ptr<test::manual_executor> items = std::make_shared<test::manual_executor>();
  std::shared_ptr<test::log_clock> clock = std::make_shared<test::log_clock>();
  std::vector<std::string> failures;
  sim::disk_image image{sim::random_stream{1}};
  std::unique_ptr<store> data;
  std::optional<log_compactor> compactor;

 private:
  std::string name_;
  ports ports_;
  group group_{.service = service{"n"}, .directory = "n/leaders/log"};
};

// A batch may be logged before all of its entries are applied. A logged entry that cannot be
// applied would make the log count as damaged at the next start.
TEST(Store, LogsOnlyTheApplicableEntriesOfABatch) {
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
    auto batch = std::make_shared<std::string>();
    crdt::entry_batch_writer writer{*batch};
    entry next{{{7}, 0}, {1}, "b", {}, {{crdt::change_kind::put, "k", "\xff", {}}}, {}};
    for (int i = 1; i <= 3; ++i) {
      next.context.advance_to(next.id);
      ++next.id.number;
      if (i == 3) alter(next);
      writer.add(next);
    }
    node a{"a"};
    std::vector<crdt::conflict> conflicts;
    (void)a.data->apply_remote_batch(batch, conflicts);
    EXPECT_EQ(a.data->changed_at("k"), a.data->log().last_index());
    a.items->run_all();
    EXPECT_EQ(a.data->log().durable_vector()[{7}], applied);
    a.open();
    EXPECT_EQ(a.data->records().applied()[{7}], applied);
  }
}

// One corrupted read may be transient. A second one at the same index proves disk damage.
// The interrupted restore may have brought the keys of a newer backup.
TEST(Store, ForgetsTheIdempotencyKeysWhenARestoreBeginsAgain) {
  node a{"a"};
  node b{"b"};
  const auto clear_and_put = [&](std::string_view key, const request_metadata* metadata) {
    crdt::request_view view{a.data->records(), a.clock->wall_ms()};
    view.clear();
    view.put(key, "value");
    (void)a.data->write(view, metadata);
    a.data->flush_batch();
    a.items->run_all();
    a.replicate_to(b);
  };
  const auto knows = [](node& replica, std::uint64_t key) {
    return replica.data->requests().find_by_idempotency_key(key).has_value();
  };
  const request_metadata earlier{.session = {1}, .sequence = {1}, .idempotency_key = 7};
  const request_metadata later{.session = {1}, .sequence = {2}, .idempotency_key = 8};
  clear_and_put("x", &earlier);
  clear_and_put("y", nullptr);
  EXPECT_TRUE(knows(a, 7) && knows(b, 7)) << "a client's clear keeps the keys";

  clear_and_put(restore_marker_key, nullptr);
  clear_and_put("z", &later);
  for (int start = 0; start < 2; ++start)
    for (auto* replica : {&a, &b}) {
      EXPECT_FALSE(knows(*replica, 7));
      EXPECT_TRUE(knows(*replica, 8));
      replica->open();
    }
}

TEST(Store, FailsAfterTwoCorruptedReadsOfAnEntry) {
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

// Recovery could not read a log record of an unknown type, so the store must not log one.
TEST(Store, RejectsASnapshotWithAnUnknownRecordType) {
  node a{"a"};
  a.put("x");
  const auto end = a.data->log().last_index();
  for (const std::string part : {"\x90more", ""}) {
    a.data->begin_merge();
    const auto outcome =
        a.data->end_merge(a.data->merge_snapshot_record(std::make_shared<const std::string>(part)));
    ASSERT_FALSE(outcome);
    EXPECT_EQ(outcome.error().code, errc::newer_format);
  }
  EXPECT_EQ(a.data->log().last_index(), end);
  EXPECT_TRUE(a.failures.empty());
}

// A snapshot transfer can outlast the log's retention. Without the entries written during the
// transfer, the peer would have to restart the transfer forever.
TEST(Store, KeepsThePinnedLogDuringASnapshotTransfer) {
  node a{"a"};
  a.put_many(50);
  const auto from = a.data->log().next_index();
  a.compactor->pin(from);
  a.put_many(100);
  a.write_snapshot();
  EXPECT_GT(a.data->log().changes().first_index(), log_index{1});
  EXPECT_LE(a.data->log().changes().first_index(), from);
  a.clock->advance(11s);
  a.write_snapshot();
  EXPECT_GT(a.data->log().changes().first_index(), from);
}

// A write that waits while its replica installs a snapshot would otherwise end as unknown.
TEST(Store, StillRecognizesFreshRequestsAfterASnapshotOfOtherNodesEntries) {
  node a{"a"};
  node b{"b"};
  a.put("first");
  a.replicate_to(b);
  const auto sent_at = b.data->records().latest_timestamp();
  a.put("second");
  std::string horizon(1, static_cast<char>(log_record_type::received_horizon));
  a.data->records().applied().encode(horizon);
  b.data->begin_merge();
  ASSERT_TRUE(b.data->merge_snapshot_record(std::make_shared<const std::string>(horizon)));
  std::uint32_t slot = 0;
  do {
    const auto chunk = std::make_shared<std::string>();
    slot = a.data->write_chunk(log_record_type::received_chunk, slot, *chunk);
    ASSERT_TRUE(b.data->merge_snapshot_record(chunk));
  } while (slot != 0);
  ASSERT_TRUE(b.data->end_merge(done{}));
  ASSERT_TRUE(b.data->records().contains("second"));
  EXPECT_EQ(b.data->requests().state_of({1}, {1}, sent_at),
            executed_requests::request_state::fresh);
}

// Each start that writes adds an origin to the causal context of all later entries.
TEST(Store, EntriesStaySmallOverThousandsOfRestarts) {
  node a{"a"};
  for (int i = 0; i < 3000; ++i) {
    a.data->reset_origin();  // Simulates a restart.
    a.put("x");
  }
  const auto last = a.read(a.data->log().last_index());
  ASSERT_EQ(last.size(), 1u);
  EXPECT_LT(last[0].bytes->size(), 200 + 64 * 12 + 100u);
  const auto applied = a.data->records().applied();
  EXPECT_EQ(applied.dots().size(), 3000u);
  EXPECT_LE(applied.delta_size(), 65u);
  const auto content = a.data->records().fingerprint("x");
  a.open();
  EXPECT_EQ(a.data->records().applied(), applied);
  a.write_snapshot();
  a.open();
  EXPECT_EQ(a.data->records().fingerprint("x"), content);
  EXPECT_TRUE(a.data->records().applied().covers(applied));
}

// The disk of b is a thousand restarts old and has unreplicated entries. The replicas must converge
// and detect the concurrent writes.
TEST(Store, MergesADiskThatIsAThousandRestartsOld) {
  node a{"a"};
  node b{"b"};
  const auto restart = [](node& one) {
    one.data->reset_origin();
    one.put("x");
  };
  for (int i = 0; i < 100; ++i) restart(a);
  a.replicate_to(b);
  b.put("only b");
  b.put("x");
  for (int i = 0; i < 1000; ++i) restart(a);
  b.replicate_to(a);
  a.replicate_to(b);
  EXPECT_EQ(a.data->records().applied(), b.data->records().applied());
  for (const auto* key : {"x", "only b"}) {
    EXPECT_EQ(a.data->records().fingerprint(key), b.data->records().fingerprint(key)) << key;
    EXPECT_TRUE(a.data->records().contains(key));
  }
  EXPECT_EQ(a.data->records().siblings_of("x").size(), 2u) << "the writes are concurrent";
}

// Delayed statuses of two incarnations reset the peer's state. A later delta refers to a heartbeat
// that the table no longer knows, and must not make an outdated vector count as complete.
TEST(PeerTable, ForgetsTheVectorWhenADeltaHasAnUnknownBase) {
  node a{"a"};
  node_context context;
  context.id = node_id_of("a");
  context.ports.clock = a.clock;
  context.ports.random = std::make_shared<seeded_random>(1);
  const group partition{.service = service{"n"},
                        .assignment = {.replicas = {context.id, node_id_of("b")}},
                        .directory = {}};
  const heartbeat_history history;
  peer_table peers{context, partition, *a.data, history};
  const auto vector_known_after = [&](std::uint64_t incarnation, std::uint64_t heartbeat,
                                      std::uint64_t base) {
    std::string empty;
    crdt::version_vector{}.encode(empty);
    capnp::MallocMessageBuilder memory;
    auto status = memory.initRoot<message::SyncStatus>();
    status.setIncarnation(incarnation);
    status.setHeartbeat(heartbeat);
    status.setBaseHeartbeat(base);
    status.setFullVector(base == 0);
    status.setDurableVector(data_of(empty));
    status.setUnsyncedVector(data_of(empty));
    EXPECT_TRUE(peers.update(0, status));
    return peers.all()[0].vector_known_since.has_value();
  };
  EXPECT_TRUE(vector_known_after(2, 9, 0));
  EXPECT_TRUE(vector_known_after(2, 10, 9));
  EXPECT_TRUE(vector_known_after(1, 50, 0));
  EXPECT_TRUE(vector_known_after(2, 1, 0));
  EXPECT_FALSE(vector_known_after(2, 11, 10));
  EXPECT_TRUE(vector_known_after(2, 12, 0));
}

// A backlog drains by itself, so it must not hide a cause that needs an operator.
TEST(Store, BlamesItsBacklogOnlyIfNothingElseStopsAWrite) {
  node a{"a"};
  const auto time = std::make_shared<test::log_clock>();
  node_context context;
  context.ports.clock = time;
  const group counters{.service = record_counter_service(),
                       .assignment = {.replicas = {node_id_of("b")}},
                       .directory = {}};
  log_backlog backlog{context};
  request_executor executor{context, counters, *a.data, backlog, [] { return true; }};

  std::uint64_t sequence = 0;
  execute_options options{.required = {.level = acknowledgement::quorum}};
  const auto reason_of_write = [&] {
    const auto batch = make_frame<message::SubmitBatch>({}, [&](message::SubmitBatch::Builder to) {
      to.setSession(1);
      auto request = to.initRequests(1)[0];
      request.setSequence(++sequence);
      request.setType(capnp::typeId<counter::Add>());
      auto add = request.getBody().initAs<counter::Add>();
      add.setName("x");
      add.setAmount(1);
    });
    opened_frame submitted{batch};
    whole_batch slice{submitted.body<message::SubmitBatch>(), {node_id_of("a"), {5}, {}}};
    const auto executed = executor.execute(slice, options, {});
    opened_frame answer{executed.replies.at(0)};
    return answer.body<message::ReplyBatch>().getReplies()[0].getReason();
  };

  backlog.add({1}, 2u << 20);
  time->advance(1h);
  EXPECT_EQ(reason_of_write(), message::Reason::OVERLOADED);
  context.disk_space->on_peer_report(node_id_of("b"), -(std::int64_t{1} << 40));
  EXPECT_EQ(reason_of_write(), message::Reason::DISK_FULL);
  options.reject_writes = rejection{message::Reason::UNREACHABLE, "too few replicas"};
  EXPECT_EQ(reason_of_write(), message::Reason::UNREACHABLE);
}

}  // namespace
}  // namespace understudy::multi_writer
