// Tests the relay with slow receivers, many channels, full disks and damaged outboxes.
#include "actors/entity/entity_host.hpp"
#include "actors/entity/work/stored_record.hpp"
#include "runtime/node/context.hpp"
#include "runtime/node/limits/disk_limit.hpp"
#include "runtime/storage/snapshot/snapshot_format.hpp"
#include "tests/actors/entity/courier_cluster.hpp"
#include "tests/runtime/service/map_view.hpp"

#include "messages/snapshot.capnp.h"

namespace courier {
namespace {

using namespace std::chrono_literals;

const us::entities::hosted_service& courier_at(courier_cluster& cluster, const std::string& node) {
  return *cluster.node(node).context()->entity_host->find_service("courier");
}

/// Returns the value of a record that holds the position `number` in a channel.
std::string position_record(std::uint64_t number) {
  return us::entities::serialize<us::message::ChannelPosition>(
      [&](auto position) { position.setNumber(number); });
}

TEST(Relay, DoesNotLetASlowReceiverDelayOtherChannels) {
  compute_for = us::simulate_work;
  courier_cluster cluster;
  ASSERT_TRUE(cluster
                  .call_source<Emit>("backlog",
                                     [](auto emit) {
                                       emit.setTo("slow");
                                       emit.setToArchive(true);
                                       emit.setBehavior(Behavior::COMPUTE);
                                       emit.setCount(500);
                                     })
                  .done());
  std::vector<us::duration> times;  // One of the nodes runs the slow handlers itself.
  for (const auto& name : cluster.nodes()) {
    ASSERT_TRUE(cluster.transfer_leadership(name));
    cluster.advance(500ms);
    auto& client = cluster.client_at(name);
    const us::ref<source> from{name};
    auto& longest = times.emplace_back();
    for (unsigned count = 1; count <= 50; ++count) {
      const auto started_at = cluster.now();
      client.call<Emit>(from, [&](auto emit) { emit.setTo(name); }).wait();
      while (client.read(from).wait().reply().getAnswered() < count) cluster.advance(100us);
      longest = std::max(longest, cluster.now() - started_at);
    }
  }
  ASSERT_LT(cluster.state<archive>("slow").getCount(), 500u);
  std::ranges::sort(times);
  EXPECT_LT(times[1] / 1ms, 20);
}

/// Lets 64 sources send one message each, in ten rounds that follow each other without a pause.
/// @returns the average time from the calls of a round until the last of its messages is handled.
us::duration time_of_a_round(bool as_note) {
  constexpr unsigned sources = 64;
  constexpr unsigned rounds = 10;
  unsigned handled = 0;
  compute_for = [&handled](auto) { ++handled; };
  const auto restore = kj::defer([] { compute_for = us::simulate_work; });
  courier_cluster cluster{{.partitions = 12}};
  const auto run_round = [&] {
    handled = 0;
    for (unsigned i = 0; i < sources; ++i)
      (void)cluster.client_at("a").call<Emit>(us::ref<source>{std::to_string(i)}, [&](auto emit) {
        emit.setTo("to" + std::to_string(i));
        emit.setAsNote(as_note);
        emit.setBehavior(Behavior::COMPUTE);
      });
    EXPECT_TRUE(cluster.advance_until([&] { return handled == sources; }, 5s));
  };

  // Lets the leaders settle, and opens the sessions.
  cluster.advance(3s);
  run_round();
  cluster.advance(1s);
  const auto started_at = cluster.now();
  for (unsigned i = 0; i < rounds; ++i) run_round();
  return (cluster.now() - started_at) / rounds;
}

TEST(Relay, LingersOnlyAfterMessagesThatCauseNoFurtherWork) {
  const auto with_answers = time_of_a_round(/*as_note=*/false);
  const auto without_answers = time_of_a_round(/*as_note=*/true);
  EXPECT_GT(without_answers / 1ms, 2 * with_answers / 1ms);
  EXPECT_LT(without_answers / 1ms, 35);
}

TEST(Relay, CarriesAMessageWithoutItsUnsetFields) {
  courier_cluster cluster;
  ASSERT_TRUE(cluster.emit("from", "to", Behavior::ACCEPT, /*as_note=*/true).done());
  const auto pending = courier_at(cluster, cluster.leader()).index.status();
  ASSERT_EQ(pending.messages, 1u);
  EXPECT_LT(pending.bytes, 256u);  // The fields of a StoredMessage alone have 216 bytes.
}

// With several writers, each channel needs three requests, and a gateway takes 10,000.
TEST(Relay, WorksOffMoreChannelsThanTheGatewayTakesRequests) {
  courier_cluster cluster{
      {.nodes = 1, .partitions = 100, .replication = us::replication_pattern::leader_leader}};
  cluster.advance(1s);
  const auto emit = [&](unsigned i) {
    return cluster.client_at("a").call<Emit>(us::ref<source>{std::to_string(i)}, [i](auto request) {
      request.setTo("to" + std::to_string(i));
      request.setAsNote(true);
    });
  };
  std::vector<decltype(emit(0))> calls;
  for (unsigned i = 0; i < 7000; ++i) calls.push_back(emit(i));
  for (const auto& each : calls) ASSERT_TRUE(each.wait().done());
  cluster.node("a").restart();
  cluster.advance(2s);
  EXPECT_EQ(courier_at(cluster, "a").index.status().messages, 0u);
  EXPECT_EQ(cluster.client_at("a").read(us::ref<sink>{"to6999"}).wait().reply().getCount(), 1u);
}

TEST(Relay, ErasesDeliveredMessagesOnAFullDisk) {
  courier_cluster cluster{{.nodes = 1}};
  cluster.advance(1s);
  auto& client = cluster.client_at("a");
  const auto emit = [](auto request) {
    request.setTo("to");
    request.setAsNote(true);
  };
  ASSERT_TRUE(client.call<Emit>(us::ref<source>{"from"}, emit).wait().done());
  cluster.advance(50ms);
  ASSERT_EQ(courier_at(cluster, "a").index.status().messages, 1u);
  auto& disk = cluster.node("a").disk();
  disk.capacity(disk.used_bytes());
  (void)cluster.node("a").context()->disk_space->poll();  // Does not wait for the next heartbeat.
  ASSERT_THAT(client.call<Emit>(us::ref<source>{"from"}, emit).wait().error_message(),
              HasSubstr("no space left"));
  cluster.advance(1s);
  EXPECT_EQ(courier_at(cluster, "a").index.status().messages, 0u);
}

// Two relays of a multi-writer service can erase messages concurrently, and the lower head can win.
// A backup can carry this state into a leader-follower cluster. See restatedev/restate#1639.
TEST(Relay, EmptiesARestoredChannelWhoseMessagesAreMissing) {
  using us::message::ImportRecords;
  courier_cluster cluster;
  std::string records;
  for (const auto part : {us::entities::section::tail, us::entities::section::inbox})
    us::encode_record(us::entities::hidden_key{0, part, "courier/0/7"}.stored(), position_record(2),
                      records);
  const auto import = [&](auto fill) {
    return cluster.client_at("a").call<ImportRecords, capnp::AnyPointer>(fill).wait().done();
  };
  ASSERT_TRUE(import([](auto step) { step.setBegin(); }));
  ASSERT_TRUE(import([&](auto step) { step.setWrite(us::data_of(records)); }));
  ASSERT_TRUE(import([](auto step) { step.setSeal(); }));
  ASSERT_EQ(courier_at(cluster, cluster.leader()).index.status().messages, 2u);
  ASSERT_TRUE(import([](auto step) { step.setFinish(); }));
  cluster.advance(1s);
  EXPECT_EQ(courier_at(cluster, cluster.leader()).index.status().messages, 0u);
}

TEST(Relay, ReportsAReceiverWithoutMemoryOnce) {
  compute_for = us::simulate_work;
  courier_cluster cluster{{.nodes = 1, .partitions = 4}};
  cluster.advance(1s);
  for (unsigned i = 0; i < 16; ++i)
    (void)cluster.client_at("a").call<Emit>(us::ref<source>{std::to_string(i)}, [i](auto emit) {
      emit.setTo(std::to_string(i));
      emit.setToArchive(true);
      emit.setBehavior(Behavior::COMPUTE);
      emit.setCount(10);
    });
  cluster.advance(100ms);
  limit_memory(cluster.node("a"), 0);
  cluster.advance(10s);
  const auto events = cluster.world().timeline().text(10'000);
  const std::string report = "messages of courier are waiting: second/0";
  ASSERT_THAT(events, HasSubstr(report));
  EXPECT_EQ(events.find(report), events.rfind(report));
}

TEST(Relay, ReportsAnOutboxThatASlowReceiverHasFilled) {
  compute_for = us::simulate_work;
  courier_cluster cluster{{}, [] {
                            auto program = courier_app();
                            program.services[0].outbox_limit(2000);
                            return program;
                          }};
  const auto fill = [](auto emit) {
    emit.setTo("slow");
    emit.setToArchive(true);
    emit.setBehavior(Behavior::COMPUTE);
    emit.setCount(100);
  };
  ASSERT_TRUE(cluster.call_source<Emit>("from", fill).done());
  cluster.advance(1500ms);
  ASSERT_THAT(cluster.call_source<Emit>("from", fill).error_message(), HasSubstr("is full"));
  const auto status = [&] { return courier_at(cluster, cluster.leader()).index.status(); };
  EXPECT_THAT(status().blocked, HasSubstr("the outbox of courier for second/0 is full"));
  while (status().messages > 0) cluster.advance(100ms);
  cluster.advance(1s);
  EXPECT_EQ(status().blocked, "");
}

// A leader's scan also sees the entries that a failover can still undo.
TEST(WorkIndex, KeepsNoMessageThatAScanHasFound) {
  using namespace us::entities;
  const std::string channel = "courier/0/0";
  us::test::map_view records;
  records.put(hidden_key{0, section::tail, channel}.stored(), position_record(1));
  records.put(hidden_key{0, section::message, message_name(channel, 1)}.stored(),
              serialize<us::message::StoredMessage>([](auto sent) { sent.setNumber(1); }));
  const auto service = courier_service("courier");
  work_index index{1, service.kinds()};
  index.with(0, [](partition_work& work) { work.keeps_messages = true; });
  index.reset(0);
  while (index.status().is_rebuilding) index.continue_scan(0, records);
  ASSERT_EQ(index.status().messages, 1u);
  EXPECT_TRUE(index.next_messages(0, channel, {}, 8, 1000).empty());
}

}  // namespace
}  // namespace courier
