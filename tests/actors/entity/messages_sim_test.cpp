// Tests calls, messages, answers, timers and effects of entities in the simulated cluster.
#include "actors/entity/entity_host.hpp"
#include "runtime/node/context.hpp"
#include "runtime/ports/whole_file.hpp"
#include "runtime/storage/state/state.hpp"
#include "tests/actors/entity/courier_cluster.hpp"

#include <set>

namespace courier {
namespace {

using namespace std::chrono_literals;
using us::replication_pattern;

us::entities::outbox_status outbox_at(courier_cluster& cluster, const std::string& node) {
  return cluster.node(node).context()->entity_host->find_service("courier")->index.status();
}

TEST(Entity, IsCreatedReadAndErased) {
  courier_cluster cluster{{.partitions = 2}};
  auto& client = cluster.client_at("b");
  const us::ref<sink> it{"a/b c"};
  EXPECT_FALSE(client.read(it).wait().exists());
  EXPECT_EQ(client.call<Add>(it, [](auto add) { add.setAmount(3); }).wait().reply().getCount(), 3u);
  EXPECT_EQ(client.call<Count>(it, {}, {.read_only = true}).wait().reply().getCount(), 3u);
  EXPECT_TRUE(client.read(it).wait().exists());
  EXPECT_FALSE(client.read(us::ref<archive>{it.key()}).wait().exists());
  EXPECT_TRUE(client.call<Erase>(it).wait().done());
  EXPECT_FALSE(client.read(it).wait().exists());
  EXPECT_THAT(client.call<Add>(us::ref<sink>{""}).wait().error_message(),
              HasSubstr("must not be empty"));
}

TEST(Entity, RejectsKeysThatATextFieldCannotHold) {
  courier_cluster cluster;
  for (const auto& key : {std::string{"lobby\0evil", 10}, std::string{"\xff"}})
    EXPECT_THAT(cluster.client_at("a").call<Add>(us::ref<sink>{key}).wait().error_message(),
                HasSubstr("UTF-8"));
  EXPECT_TRUE(cluster.client_at("a").call<Add>(us::ref<sink>{"Zo\xc3\xab"}).wait().done());
}

TEST(Messages, ReachOtherPartitionsAndServicesAndAreAnswered) {
  courier_cluster cluster{{.partitions = 4}};
  for (const auto* key : {"p", "q", "r", "s"}) ASSERT_TRUE(cluster.emit("from", key).done());
  ASSERT_TRUE(cluster
                  .call_source<Emit>("other",
                                     [](auto emit) {
                                       emit.setTo("p");
                                       emit.setToArchive(true);
                                       emit.setCount(3);
                                     })
                  .done());
  cluster.run_liveness_phase();
  for (const auto* key : {"p", "q", "r", "s"}) EXPECT_EQ(cluster.state<sink>(key).getCount(), 1u);
  EXPECT_EQ(cluster.state<source>("from").getAnswered(), 4u);
  EXPECT_EQ(cluster.state<archive>("p").getCount(), 3u);
  EXPECT_EQ(cluster.state<source>("other").getLastReply(), 3u);
}

TEST(Messages, AreNotSentByAHandlerThatThrows) {
  courier_cluster cluster;
  EXPECT_TRUE(cluster
                  .call_source<Emit>("from",
                                     [](auto emit) {
                                       emit.setTo("to");
                                       emit.setFailAfterSending(true);
                                     })
                  .reason() == us::message::Reason::FAILED);
  EXPECT_THAT(cluster.emit("from", "").error_message(), HasSubstr("must not be empty"));
  cluster.run_liveness_phase();
  EXPECT_EQ(cluster.state<sink>("to").getCount(), 0u);
  EXPECT_EQ(cluster.state<source>("from").getSent(), 0u);
}

TEST(Messages, ThatAreRejectedChangeNothingAndBecomeAnAnswerOrADeadLetter) {
  courier_cluster cluster;
  cluster.emit("asks", "to", Behavior::REJECT);
  cluster.emit("tells", "to", Behavior::REJECT, /*as_note=*/true);
  cluster.emit("tells", "to");
  cluster.run_liveness_phase();
  EXPECT_EQ(cluster.state<sink>("to").getCount(), 1u);
  EXPECT_EQ(cluster.state<source>("asks").getLastError(), "told to reject");
  EXPECT_EQ(cluster.dead_letter_count(), 1u);
  EXPECT_TRUE(
      cluster.has_logged("a message from source[tells] to sink[to] became the dead letter 0-"));
}

// With `async`, the leader acknowledges a write that a failover can undo. The write's message must
// not have left by then.
TEST(Messages, LeaveOnlyAfterTheSendersCommit) {
  courier_cluster cluster{{.nodes = 5, .acknowledge = us::acknowledgement::async}};
  const auto leader = cluster.leader();
  const auto emit = [&] {
    (void)cluster.client_at(leader).call<Emit>(us::ref<source>{"from"}, [](auto request) {
      request.setTo("to");
      request.setToArchive(true);
    });
  };
  // Slow disks delay the commits of the first service for longer than its leader's replies.
  for (const auto& name : cluster.nodes())
    if (name != leader) cluster.node(name).disk().set_slowdown(name == cluster.follower() ? 1 : 40);
  for (int i = 0; i < 150; ++i) {
    emit();
    cluster.advance(2ms);
  }
  cluster.run_liveness_phase();
  EXPECT_EQ(cluster.state<archive>("to").getCount(), 150u);
}

// The receiver's leader reaches only the sender's leader, and then both crash. Each node is tried,
// because any of them may lead the receiver.
TEST(Messages, AreErasedOnlyAfterTheReceiversCommit) {
  for (const std::string sender : {"a", "b"})
    for (const std::string receiver : {"a", "b", "c", "d", "e"}) {
      if (receiver == sender) continue;
      us::cluster_options options{
          .nodes = 5, .configure = [](us::cluster_config& config) {
            config.services.push_back(
                {.name = "second", .acknowledge = us::acknowledgement::async});
          }};
      options.timing = *us::timing::profile("wan");
      courier_cluster cluster{options};
      ASSERT_TRUE(cluster.transfer_leadership(sender));
      const auto emit = [&] {
        const auto fill = [](auto request) {
          request.setTo("to");
          request.setToArchive(true);
        };
        ASSERT_TRUE(
            cluster.client_at(sender).call<Emit>(us::ref<source>{"from"}, fill).wait().done());
      };
      emit();
      cluster.advance(10s);
      for (const auto& other : cluster.nodes())
        if (other != sender && other != receiver) cluster.network().cut(receiver, other);
      emit();
      cluster.advance(1s);
      for (const auto& name : {sender, receiver}) cluster.node(name).crash();
      cluster.advance(15s);
      cluster.run_liveness_phase(60s);
      EXPECT_EQ(cluster.state<archive>("to").getCount(), 2u) << sender << receiver;
    }
}

// A fan-out waits for a backlog of 1 MiB, which includes the delivered messages.
TEST(Messages, OfALargeBacklogAreErasedAtOnce) {
  courier_cluster cluster;
  const auto emit = [](auto request) {
    request.setTo("to");
    request.setAsNote(true);
    request.setCount(4000);
  };
  ASSERT_TRUE(cluster.call_source<Emit>("from", emit).done());
  ASSERT_GT(outbox_at(cluster, cluster.leader()).bytes, 512u << 10);
  cluster.advance(150ms);
  EXPECT_EQ(cluster.state<sink>("to").getCount(), 4000u);
  EXPECT_LT(outbox_at(cluster, cluster.leader()).bytes, 256u << 10);
}

TEST(Messages, OfAnIdleClusterNeedNoTimer) {
  courier_cluster cluster;
  cluster.advance(1s);
  auto& client = cluster.client_at(cluster.leader());
  const auto time_of = [&](auto action) {
    const auto started_at = cluster.now();
    for (unsigned i = 1; i <= 20; ++i) action(i);
    return cluster.now() - started_at;
  };
  const auto calls = time_of([&](unsigned) { client.call<Add>(us::ref<sink>{"other"}).wait(); });
  // The call, the message and its answer are three commits.
  const auto round_trips = time_of([&](unsigned count) {
    client.call<Emit>(us::ref<source>{"from"}, [](auto emit) { emit.setTo("to"); }).wait();
    while (client.read(us::ref<source>{"from"}).wait().reply().getAnswered() < count)
      cluster.advance(100us);
  });
  EXPECT_LT(round_trips, 5 * calls);
}

/// Two messages stay below a quarter of this limit, above which the relay does not use its index.
constexpr std::size_t small_outbox_bytes = 6000;

/// A version of the program whose sink has no handler for notes.
us::app courier_without_notes() {
  auto older = courier_app();
  for (auto& receiver : us::detail::service_access::receivers(older.services[0]))
    std::erase_if(receiver.handlers,
                  [](const auto& each) { return each.type() == capnp::typeId<Note>(); });
  older.services[0].outbox_limit(small_outbox_bytes);
  return older;
}

/// Fills the room for messages that are set aside with notes, and sends one more note, which waits
/// in the channel. Returns the number of notes.
unsigned block_channel(courier_cluster& cluster) {
  const auto host = cluster.node(cluster.leader()).context()->entity_host;
  unsigned count = 0;
  for (bool is_full = false; !is_full && count < 100; ++count) {
    is_full = host->find_service("courier")->index.aside_bytes(0) >= small_outbox_bytes;
    EXPECT_TRUE(cluster.emit("from", "to", Behavior::ACCEPT, /*as_note=*/true).done());
    cluster.advance(500ms);
  }
  return count;
}

TEST(Messages, DoNotOvertakeThoseOfThePreviousLeader) {
  courier_cluster cluster{{}, courier_without_notes};
  const auto notes = block_channel(cluster);
  cluster.node(cluster.leader()).crash();
  cluster.advance(5s);
  ASSERT_TRUE(cluster.emit("other", "behind").done());
  cluster.advance(5s);
  EXPECT_EQ(cluster.state<sink>("behind").getCount(), 0u);
  EXPECT_EQ(outbox_at(cluster, cluster.leader()).messages, notes + 1);
}

TEST(Messages, OfAnUnknownTypeWaitInABoundedOutboxUntilTheUpgrade) {
  bool is_upgraded = false;
  courier_cluster cluster{{},
                          [&] { return is_upgraded ? courier_app() : courier_without_notes(); }};
  auto accepted = block_channel(cluster);
  ASSERT_TRUE(cluster.emit("other", "behind").done());
  while (accepted < 100 && cluster.emit("from", "to").done()) ++accepted;
  EXPECT_THAT(cluster.emit("from", "to").error_message(),
              HasSubstr("the outbox of courier is full"));
  EXPECT_TRUE(cluster.arm("from", 10).done());
  cluster.advance(2s);
  const auto blocked = outbox_at(cluster, cluster.leader());
  EXPECT_EQ(blocked.messages, accepted + 1);
  EXPECT_GE(blocked.age_ms(cluster.node(cluster.leader()).context()->cluster_time_ms()), 2000u);
  EXPECT_THAT(blocked.blocked, HasSubstr("sink[to] has no handler for the message type"));
  EXPECT_EQ(cluster.state<sink>("to").getCount(), 0u);
  EXPECT_EQ(cluster.state<sink>("behind").getCount(), 0u);

  is_upgraded = true;
  for (const auto& name : cluster.nodes()) cluster.node(name).restart();
  cluster.run_liveness_phase();
  EXPECT_EQ(cluster.state<sink>("behind").getCount(), 1u);
  EXPECT_EQ(cluster.state<sink>("to").getCount(), accepted);
  EXPECT_EQ(cluster.state<sink>("to").getMisordered(), 0u);
}

TEST(Timers, FireOnceAfterAFailoverAndARestartOfAllNodes) {
  courier_cluster cluster;
  cluster.arm("k", 1500, "first");
  cluster.arm("k", 6000, "second");
  cluster.node(cluster.leader()).crash();
  cluster.advance(3s);
  EXPECT_EQ(cluster.state<source>("k").getRings(), 1u);
  for (const auto& name : cluster.nodes()) cluster.node(name).restart();
  cluster.advance(5s);
  const auto state = cluster.state<source>("k");
  EXPECT_EQ(state.getRings(), 2u);
  EXPECT_EQ(state.getEarlyRings(), 0u);
  EXPECT_LE(state.getLateMs(), 20);
  EXPECT_EQ(outbox_at(cluster, "a").timers, 0u);
}

TEST(Timers, AreReplacedAndCancelledByTypeAndName) {
  courier_cluster cluster;
  cluster.arm("k", 200, "replaced");
  cluster.arm("k", 2000, "replaced");
  cluster.arm("k", 200, "cancelled");
  cluster.call_source<Disarm>("k", [](auto disarm) { disarm.setName("cancelled"); });
  cluster.advance(1s);
  EXPECT_EQ(cluster.state<source>("k").getRings(), 0u);
  cluster.advance(2s);
  EXPECT_EQ(cluster.state<source>("k").getRings(), 1u);
}

TEST(Timers, FollowThePartitionsClockWhenTheWallClocksJump) {
  for (const auto jump : {-1h, 1h}) {
    courier_cluster cluster;
    for (const auto& name : cluster.nodes()) cluster.node(name).clock().jump(jump);
    cluster.advance(12s);
    cluster.arm("k", 1000);
    cluster.advance(3s);
    EXPECT_EQ(cluster.state<source>("k").getRings(), 1u) << jump.count();
    EXPECT_EQ(cluster.state<source>("k").getEarlyRings(), 0u) << jump.count();
  }
}

TEST(Timers, StayOnTimeWhenTheWallClocksStepBackAfterTheyWereSet) {
  courier_cluster cluster;
  cluster.arm("k", 15'000);
  cluster.advance(2s);
  for (const auto& name : cluster.nodes()) cluster.node(name).clock().jump(-1h);
  cluster.advance(15s);
  EXPECT_EQ(cluster.state<source>("k").getRings(), 1u);
}

// The relay has chosen the timer, but the entity moves the timer before the relay's request
// arrives.
TEST(Timers, ThatAreMovedAtTheLastMomentDoNotFireEarly) {
  courier_cluster cluster;
  auto& client = cluster.client_at(cluster.leader());
  for (int i = 0; i < 300; ++i) {
    (void)client.call<Arm>(us::ref<source>{"k"}, [](auto arm) { arm.setDelayMs(7); });
    cluster.advance(cluster.world().random().between(us::duration{6ms}, us::duration{9ms}));
  }
  EXPECT_GT(cluster.state<source>("k").getRings(), 0u);
  EXPECT_EQ(cluster.state<source>("k").getEarlyRings(), 0u);
}

TEST(Effects, AreRetriedWithBackoffUnderOneId) {
  courier_cluster cluster;
  const auto outside = cluster.probe(us::ref<mailer>{});
  bool is_up = false;
  outside.on<Mail>([&](auto mail) {
    if (!is_up) throw std::runtime_error{"connection refused"};
    mail.reply([](auto receipt) { receipt.setCount(42); });
  });
  cluster.call_source<Mail>("k", [](auto) {});
  cluster.advance(4s);
  EXPECT_THAT(outside.size(), testing::AllOf(testing::Ge(5u), testing::Le(14u)));
  EXPECT_THAT(outbox_at(cluster, cluster.leader()).blocked, HasSubstr("connection refused"));
  cluster.node(cluster.leader()).crash();
  is_up = true;
  cluster.run_liveness_phase();
  std::set<std::string> ids;
  while (!outside.empty()) ids.insert(outside.expect<Mail>().id());
  EXPECT_EQ(ids.size(), 1u);
  EXPECT_EQ(cluster.state<source>("k").getAnswered(), 1u);
  EXPECT_EQ(cluster.state<source>("k").getLastReply(), 42u);
}

TEST(Effects, AreRepeatedByTheSimulatorButAnsweredOnce) {
  courier_cluster cluster{{.partitions = 2}};
  const auto outside = cluster.probe(us::ref<mailer>{});
  for (int i = 0; i < 40; ++i) cluster.call_source<Mail>(i % 2 ? "k" : "l", [](auto) {});
  cluster.run_liveness_phase();
  EXPECT_GT(outside.size(), 40u);
  std::set<std::string> ids;
  while (!outside.empty()) ids.insert(outside.expect<Mail>().id());
  EXPECT_EQ(ids.size(), 40u);
  EXPECT_EQ(cluster.state<source>("k").getAnswered(), 20u);
}

TEST(Effects, ThatRejectAreNotRetried) {
  courier_cluster cluster;
  cluster.call_source<Mail>("k", [](auto mail) { mail.setBehavior(Behavior::REJECT); });
  cluster.run_liveness_phase();
  EXPECT_EQ(cluster.state<source>("k").getLastError(), "told to reject");
}

TEST(PoisonWork, BecomesADeadLetterAfterTwoCrashes) {
  courier_cluster cluster;
  cluster.allow_failure("has crashed");
  crash_process = us::simulate_crash;
  cluster.arm("k", 100, "poison", Behavior::CRASH);
  cluster.arm("k", 200, "harmless");
  cluster.advance(200s);  // The two crashes park the key for one and for two minutes.
  EXPECT_EQ(cluster.world().timeline().count("aborts, because"), 2u);
  EXPECT_EQ(cluster.dead_letter_count(), 1u);
  EXPECT_EQ(cluster.state<source>("k").getRings(), 1u);
}

struct exactly_once_only : source {
  static constexpr bool tolerates_repeats = false;
};

std::string start_error(replication_pattern replication,
                        const std::function<void(us::service&)>& add) try {
  us::service built{"s"};
  add(built);
  const us::simulated_cluster cluster{{.replication = replication}, built};
  return {};
} catch (const std::invalid_argument& e) {
  return e.what();
}

TEST(Startup, RefusesUnsafeOrAmbiguousEntities) {
  const auto strict = [](us::service& s) { s.add<exactly_once_only>("strict"); };
  EXPECT_THAT(start_error(replication_pattern::leaderless, strict),
              HasSubstr("tolerates_repeats = true;` in the class exactly_once_only"));
  EXPECT_EQ(start_error(replication_pattern::leader_leader,
                        [](us::service& s) { s.add<vault>("vault").last_write_wins<Receipt>(); }),
            "");
  const auto error = [](const auto& add) {
    return start_error(replication_pattern::leader_follower, add);
  };
  EXPECT_THAT(error([](us::service& s) { s.add<sink>("a b"); }),
              HasSubstr("use lowercase letters"));
  EXPECT_THAT(error([](us::service& s) { s.add<sink>("a").add<vault>("a"); }),
              HasSubstr("two classes are named"));
  EXPECT_THAT(error([](us::service& s) { s.add<sink>("a").add<sink>("b"); }),
              HasSubstr("registered twice"));
}

TEST(HiddenRecords, AreInvisibleToRecordLevelHandlers) {
  courier_cluster cluster{{}, [] {
                            auto application = courier_app();
                            application.services[0].on<Count, Receipt>(
                                [](us::records<Pong>& all, Count::Reader, Receipt::Builder size) {
                                  size.setCount(all.size());
                                  all.clear();
                                });
                            return application;
                          }};
  cluster.arm("k", 500);
  EXPECT_EQ((cluster.client_at("a")
                 .call<Count, Receipt>(us::service_ref{"courier"})
                 .wait()
                 .reply()
                 .getCount()),
            0u);
  cluster.advance(1s);
  EXPECT_EQ(cluster.state<source>("k").getRings(), 1u);
}

// -- Sweeps

/// Every 40 ms, a random node makes one of four sources send a message or set a timer.
void run_faulty_load(
    courier_cluster& cluster,
    const std::function<void(us::simulated_client&, const std::string&, int)>& step) {
  const auto count = std::make_shared<int>(0);
  cluster.run_every(40ms, [&cluster, step, count, end = cluster.now() + cluster.plan().length] {
    const auto& name =
        cluster.nodes()[cluster.world().random().between(0, cluster.nodes().size() - 1)];
    ++*count;
    if (cluster.node(name).running() && !cluster.node(name).paused())
      step(cluster.client_at(name), std::to_string(*count % 4), *count);
    return cluster.now() < end;
  });
  cluster.run_safety_phase();
  cluster.world().heal_all();
  cluster.advance(7s);  // Lets the calls end and the timers fire.
  cluster.run_liveness_phase(30s);
}

class EntitySweep : public testing::TestWithParam<us::acknowledgement> {};

TEST_P(EntitySweep, HandlesMessagesAndTimersExactlyOnceAndInOrder) {
  us::sweep({.fault_intensity = us::intensity::brutal,
             .fault_duration = 6s,
             .partitions = 2,
             .acknowledge = GetParam()},
            6, [](const us::cluster_options& options) {
              courier_cluster cluster{options};
              run_faulty_load(cluster,
                              [](us::simulated_client& client, const std::string& key, int number) {
                                if (number % 3 == 0)
                                  (void)client.call<Arm>(us::ref<source>{key}, [&](auto arm) {
                                    arm.setDelayMs(300);
                                    arm.setName(std::to_string(number));
                                  });
                                else
                                  (void)client.call<Emit>(us::ref<source>{key}, [&](auto emit) {
                                    emit.setTo("to " + key);
                                    emit.setCount(2);
                                    emit.setToArchive(key == "0");
                                  });
                              });
              for (const std::string key : {"0", "1", "2", "3"}) {
                const auto from = cluster.state<source>(key);
                const auto to = key == "0" ? cluster.state<archive>("to " + key)
                                           : cluster.state<sink>("to " + key);
                EXPECT_EQ(to.getCount(), from.getSent());
                EXPECT_EQ(from.getAnswered(), from.getSent());
                EXPECT_EQ(to.getMisordered() + from.getMisordered(), 0u);
                EXPECT_EQ(from.getRings(), from.getArmed());
                EXPECT_EQ(from.getEarlyRings(), 0u);
              }
              EXPECT_EQ(cluster.dead_letter_count(), 0u);
            });
}

INSTANTIATE_TEST_SUITE_P(Levels, EntitySweep,
                         testing::Values(us::acknowledgement::quorum, us::acknowledgement::async),
                         [](const auto& level) { return std::string{name_of(level.param)}; });

class MultiWriterEntitySweep : public testing::TestWithParam<replication_pattern> {};

// A receiver with several writers gets each message at least once. The receiver in the second
// service uses leader-follower replication, and gets each message exactly once.
TEST_P(MultiWriterEntitySweep, LosesNoMessageOrTimerOfAnAcknowledgedCall) {
  us::sweep(
      {.fault_duration = 5s,
       .partitions = 2,
       .replication = GetParam(),
       .acknowledge = us::acknowledgement::quorum},
      4, [](const us::cluster_options& options) {
        courier_cluster cluster{options};
        std::vector<us::call_result<us::no_reply>> calls;
        std::vector<std::string> keys;
        run_faulty_load(cluster, [&](us::simulated_client& client, const std::string&, int number) {
          const us::ref<source> from{keys.emplace_back(std::to_string(number))};
          calls.push_back(number % 3 == 0
                              ? client.call<Arm>(from, [](auto arm) { arm.setDelayMs(300); })
                              : client.call<Emit>(from, [&](auto emit) {
                                  emit.setTo(from.key());
                                  emit.setToArchive(number % 3 == 1);
                                }));
        });
        for (std::size_t i = 0; i < calls.size(); ++i) {
          const auto kind = std::stoi(keys[i]) % 3;
          const auto from = cluster.state<source>(keys[i]);
          EXPECT_LE(cluster.state<archive>(keys[i]).getCount(), 1u) << keys[i];
          if (!calls[i].done()) continue;
          EXPECT_GE(kind == 0 ? from.getRings() : from.getAnswered(), 1u) << keys[i];
          const auto to =
              kind == 1 ? cluster.state<archive>(keys[i]) : cluster.state<sink>(keys[i]);
          EXPECT_EQ(to.getCount() > 0, kind != 0) << keys[i];
        }
      });
}

INSTANTIATE_TEST_SUITE_P(Patterns, MultiWriterEntitySweep,
                         testing::Values(replication_pattern::leader_leader,
                                         replication_pattern::leaderless),
                         [](const auto& pattern) {
                           return pattern.param == replication_pattern::leaderless
                                      ? "leaderless"
                                      : "leader_leader";
                         });

TEST(MultiWriterEntity, StartsNoEffectBeforeItsWriteQuorum) {
  courier_cluster cluster{{.replication = replication_pattern::leader_leader,
                           .acknowledge = us::acknowledgement::quorum}};
  const auto outside = cluster.probe(us::ref<mailer>{});
  cluster.advance(1s);
  for (const auto* name : {"b", "c"}) cluster.node(name).disk().hang();
  EXPECT_FALSE(cluster.client_at("a").call<Mail>(us::ref<source>{"k"}).wait().done());
  EXPECT_TRUE(outside.empty());
  cluster.run_liveness_phase();
  EXPECT_FALSE(outside.empty());
}

TEST(MultiWriterEntity, WorksOnWhenTheFirstReplicasDiskIsFull) {
  for (const auto pattern : {replication_pattern::leader_leader, replication_pattern::leaderless})
    for (const std::string full : {"a", "b", "c"}) {
      courier_cluster cluster{{.replication = pattern}};
      cluster.advance(1s);
      auto& disk = cluster.node(full).disk();
      disk.capacity(disk.used_bytes());
      auto& client = cluster.client_at(full == "a" ? "b" : "a");
      for (int i = 0; i < 12; ++i)  // Uses up the space that the log has reserved.
        client
            .call<Emit>(us::ref<source>{"filler"},
                        [](auto emit) {
                          emit.setTo(std::string(1000, 'x'));
                          emit.setCount(40);
                        })
            .wait();
      cluster.advance(3s);
      ASSERT_TRUE(client.call<Arm>(us::ref<source>{"k"}).wait().done());
      cluster.advance(5s);
      EXPECT_GE(client.read(us::ref<source>{"k"}).wait().reply().getRings(), 1u) << full;
    }
}

TEST(LeaderlessEntity, FiresNoTimerOnTheMinoritySide) {
  courier_cluster cluster{
      {.replication = replication_pattern::leaderless, .acknowledge = us::acknowledgement::quorum}};
  for (const auto& name : cluster.nodes()) {
    const auto other = name == "a" ? "b" : "a";
    const us::ref<source> it{name};
    ASSERT_TRUE(cluster.client_at(other)
                    .call<Arm>(it, [](auto arm) { arm.setDelayMs(3000); })
                    .wait()
                    .done());
    cluster.advance(100ms);
    cluster.network().isolate({name});
    cluster.advance(1s);
    ASSERT_TRUE(cluster.client_at(other).call<Disarm>(it).wait().done());
    cluster.advance(4s);
    cluster.run_liveness_phase();
    EXPECT_EQ(cluster.state<source>(name).getRings(), 0u);
  }
}

}  // namespace
}  // namespace courier
