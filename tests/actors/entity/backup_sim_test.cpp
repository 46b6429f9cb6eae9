// Tests backup and restore in the simulated cluster, with every replication pattern.
#include <understudy/steps.hpp>

#include "actors/cluster/metadata/founder.hpp"
#include "actors/entity/entity_host.hpp"
#include "actors/entity/work/stored_record.hpp"
#include "actors/replication/replica/snapshots/snapshot_export.hpp"
#include "runtime/node/crashes/parking.hpp"
#include "runtime/storage/snapshot/snapshot_format.hpp"
#include "runtime/storage/state/memory_state.hpp"
#include "runtime/storage/state/state.hpp"
#include "tests/actors/entity/backup_cluster.hpp"
#include "tests/support/colliding_keys.hpp"
#include "tests/support/simulated_console.hpp"

#include <random>

#include "messages/snapshot.capnp.h"

namespace courier {
namespace {

class Backup : public testing::TestWithParam<replication_pattern> {
 protected:
  static us::cluster_options options(std::uint32_t partitions = 2) {
    return {.seed = us::test_seed(),
            .partitions = partitions,
            .replication = GetParam(),
            .acknowledge = us::acknowledgement::quorum};
  }
  static std::string backup_of_counters(int count, std::uint32_t partitions = 2) {
    backup_cluster source{options(partitions)};
    source.fill(count);
    const auto file = source.backup();
    EXPECT_EQ(error_text(file), "");
    return file ? *file : "";
  }
};

TEST_P(Backup, CanBeRestoredWithOtherNodesAndEveryPattern) {
  const auto file = backup_of_counters(30);
  for (const auto pattern : backup_patterns) {
    const bool has_subsets = pattern != replication_pattern::leader_leader;
    backup_cluster target{{.nodes = has_subsets ? 5u : 2u,
                           .partitions = 2,
                           .replication = pattern,
                           .replicas = has_subsets ? 2u : 0u}};
    ASSERT_EQ(target.restore(file), "");
    target.expect_filled(30);
    // The second backup takes its partitions from several nodes.
    const auto second = target.backup();
    ASSERT_EQ(error_text(second), "");
    EXPECT_EQ((*us::backup::verify_backup(source_of(*second), {})).size.records, 30u);
  }
}

TEST_P(Backup, FinishesWhileItsSourceNodeIsDrained) {
  auto elastic = options();
  elastic.nodes = 4;
  elastic.replicas = GetParam() == replication_pattern::leader_leader ? 0 : 3;
  backup_cluster source{elastic};
  ASSERT_TRUE(source.wait_for_moves());
  source.fill(30);
  bool is_drained = false;
  source.before_call = [&](auto& node, step action) {
    if (action != step::READ || std::exchange(is_drained, true)) return true;
    source.set_membership(node, us::node_membership::draining);
    EXPECT_TRUE(source.wait_for_moves());
    return true;
  };
  const auto file = source.backup();
  ASSERT_EQ(error_text(file), "");
  source.advance(3s);
  EXPECT_TRUE(source.node("a").replicas().empty());
  backup_cluster target{options()};
  ASSERT_EQ(target.restore(*file), "");
  target.expect_filled(30);
}

// Source: coreos/etcd-operator#1804.
TEST_P(Backup, OfAnEmptyClusterCanBeRestored) {
  backup_cluster target{options()};
  ASSERT_EQ(target.restore(backup_of_counters(0)), "");
  EXPECT_EQ(target.add("b", "x"), 1);
}

// One client increments the counters in turn, so every state of the partition has this shape: the
// values never rise with the counter's number, and differ by at most 1.
TEST_P(Backup, HoldsTheStateOfOneMomentWhileWritesContinue) {
  constexpr int counters = 150;
  backup_cluster source{options(1)};
  int writes = 0;
  const auto write = [&](int count) {
    for (int i = 0; i < count; ++i) source.add("b", source.long_name(writes++ % counters));
  };
  write(counters + 20);
  source.before_call = [&](auto&, step action) {
    if (action == step::READ) write(70);
    return true;
  };
  const auto file = source.backup();
  ASSERT_EQ(error_text(file), "");
  EXPECT_GT(writes, 2 * counters);
  backup_cluster target{options(1)};
  ASSERT_EQ(target.restore(*file), "");
  for (int i = 0; i < counters; ++i)
    ASSERT_EQ(target.add("a", target.long_name(i), 0), i < 20 ? 2 : 1) << i;
}

TEST_P(Backup, WaitsForAReplicaThatLacksAnAcknowledgedWrite) {
  // With several writers, a replica that is cut off prevents the pause of the messages.
  const bool has_entities = GetParam() == replication_pattern::leader_follower;
  backup_cluster source{
      options(1), [has_entities] {
        auto application = courier_and_counter_app();
        if (!has_entities)
          application.services = {us::service{"courier"}, record_counter_service()};
        return application;
      }};
  source.network().isolate({"a"});
  source.advance(3s);
  ASSERT_EQ(source.add("b", "x", 7), 7);
  const auto file = source.backup();
  ASSERT_EQ(error_text(file), "");
  backup_cluster target{options(1)};
  ASSERT_EQ(target.restore(*file), "");
  EXPECT_EQ(target.add("a", "x", 0), 7);
}

TEST_P(Backup, NeedsBestEffortWithoutAQuorum) {
  backup_cluster source{options()};
  source.fill(4);
  source.advance(1s);
  source.node("a").crash();
  source.advance(3s);
  EXPECT_EQ(error_text(source.backup()), "");
  source.node("b").crash();
  EXPECT_THAT(error_text(source.backup()), HasSubstr("use --best-effort"));
  const auto file = source.backup({.best_effort = true});
  ASSERT_EQ(error_text(file), "");
  EXPECT_FALSE(source.warnings.empty());
  backup_cluster target{options()};
  ASSERT_EQ(target.restore(*file), "");
  target.expect_filled(4);
}

// A request may choose `quorum`, so one replica does not have every acknowledged write.
TEST_P(Backup, NeedsAQuorumEvenIfTheServiceAcknowledgesAtAllReplicas) {
  auto settings = options(1);
  settings.acknowledge = us::acknowledgement::all;
  backup_cluster source{settings, [] {
                          auto application = courier_and_counter_app();
                          application.services = {us::service{"courier"}, record_counter_service()};
                          return application;
                        }};
  ASSERT_EQ(source.add("b", "x", 7), 7);
  source.node("a").crash();
  source.node("b").crash();
  EXPECT_THAT(error_text(source.backup()), HasSubstr("use --best-effort"));
}

TEST_P(Backup, FailsIfItsSourceRestarts) {
  backup_cluster source{options()};
  source.fill(4);
  source.before_call = [&](const std::string& node, step action) {
    if (action != step::READ) return true;
    source.node(node).kill();
    source.node(node).start();
    source.advance(2s);
    return true;
  };
  EXPECT_THAT(error_text(source.backup()), HasSubstr("run the command again"));
}

TEST_P(Backup, IsRefusedByAClusterThatIsNotEmptyOrHasOtherPartitions) {
  const auto file = backup_of_counters(4);
  backup_cluster occupied{options()};
  occupied.add("c", "x");
  EXPECT_THAT(occupied.restore(file), HasSubstr("the cluster is not empty"));
  EXPECT_EQ(occupied.add("c", "x"), 2);
  EXPECT_EQ(occupied.add("a", occupied.long_name(1), 0), 0);

  backup_cluster other{options(3)};
  EXPECT_THAT(other.restore(file),
              HasSubstr("set to one of 2, 4, 6, 8, ... 4096; no record was changed"));
  backup_cluster fewer{options(1)};
  EXPECT_THAT(fewer.restore(file), HasSubstr("set to one of 2, 4,"));
  backup_cluster incomplete{options()};
  incomplete.node("c").crash();
  EXPECT_THAT(incomplete.restore(file), HasSubstr("a restore needs all nodes"));
}

TEST_P(Backup, ARestoreCanBeRepeatedAfterAnInterruptionAtAnyStep) {
  const auto file = backup_of_counters(30);
  for (const auto last : {step::BEGIN, step::WRITE, step::SEAL}) {
    backup_cluster target{options(last == step::BEGIN ? 2 : 4)};
    bool is_interrupted = false;
    target.before_call = [&](auto&, step action) {
      return !std::exchange(is_interrupted, is_interrupted || action == last);
    };
    EXPECT_THAT(target.restore(file), HasSubstr("run the restore again"));
    for (const auto& node : target.nodes()) target.node(node).kill();
    for (const auto& node : target.nodes()) target.node(node).start();
    target.advance(5s);
    EXPECT_THAT(target.start_add("b", "x").wait().error_message(),
                HasSubstr("a restore has not finished"));
    target.before_call = [](auto&, step) { return true; };
    EXPECT_THAT(error_text(target.backup()), testing::Not(testing::IsEmpty()));
    ASSERT_EQ(target.restore(file), "");
    target.expect_filled(30);
    EXPECT_THAT(target.restore(file), HasSubstr("the cluster is not empty"));
  }
}

TEST_P(Backup, CanBeRestoredIntoMorePartitionsTwice) {
  backup_cluster middle{options(2)};
  ASSERT_EQ(middle.restore(backup_of_counters(30, 1)), "");
  backup_cluster target{options(6)};
  ASSERT_EQ(target.restore(*middle.backup()), "");
  target.expect_filled(30);
  EXPECT_EQ((*us::backup::verify_backup(source_of(*target.backup()), {})).size.records, 30u);
}

TEST_P(Backup, WithFreezeHoldsEveryWriteThatIsEverAcknowledged) {
  backup_cluster source{options()};
  std::vector<us::call_result<counter::Total>> writes;
  source.run_every(2ms, [&] {
    const auto name = std::to_string(writes.size());
    writes.push_back(source.start_add(source.nodes()[writes.size() % 3], name));
    return writes.size() < 100;
  });
  source.advance(30ms);
  const auto file = source.backup({.freezes = true});
  ASSERT_EQ(error_text(file), "");
  source.advance(10s);
  backup_cluster target{options(4)};
  ASSERT_EQ(target.restore(*file), "");
  EXPECT_TRUE(writes.front().done());
  EXPECT_THAT(writes.back().error_message(), HasSubstr("has frozen the cluster"));
  for (std::size_t i = 0; i < writes.size(); ++i)
    ASSERT_EQ(target.add("a", std::to_string(i), 0), writes[i].done() ? 1 : 0) << i;
}

TEST_P(Backup, AFreezeStopsTimersAndEffectsUntilItIsUndone) {
  backup_cluster source{options()};
  int attempts = 0;
  source.probe(us::ref<mailer>{}).on<Mail>([&](auto mail) {
    ++attempts;
    mail.fail("no connection");
  });
  ASSERT_TRUE(source.call_source<Mail>("x", [](auto) {}).done());
  ASSERT_TRUE(source.arm("x", 2000).done());
  source.advance(1s);
  source.before_call = [](auto&, step action) { return action != step::READ; };
  EXPECT_THAT(error_text(source.backup({.freezes = true})), HasSubstr("the cluster may be frozen"));
  source.before_call = [](auto&, step) { return true; };
  const auto file = source.backup({.freezes = true});
  ASSERT_EQ(error_text(file), "");
  EXPECT_GT(std::exchange(attempts, 0), 0);

  for (const auto& node : source.nodes()) source.node(node).kill();
  for (const auto& node : source.nodes()) source.node(node).start();
  source.advance(10s);
  EXPECT_EQ(attempts, 0);
  EXPECT_THAT(source.restore(*file), HasSubstr("the cluster is not empty"));
  const auto records = [](const us::result<std::string>& bytes) {
    return (*us::backup::verify_backup(source_of(*bytes), {})).size.records;
  };
  const auto plain = source.backup();
  ASSERT_EQ(error_text(plain), "");
  EXPECT_EQ(records(plain), records(file)) << "the timer has fired";

  us::simulated_console console{source.world(), us::simulated_config("counter")};
  EXPECT_THAT(console.status(), testing::Not(HasSubstr("are waiting")))
      << "would outlive the freeze";
  ASSERT_EQ(source.unfreeze(), "");
  source.advance(5s);
  EXPECT_GT(attempts, 0);
  EXPECT_EQ(source.state<courier::source>("x").getRings(), 1u);
  source.node("c").crash();
  EXPECT_THAT(error_text(source.backup({.freezes = true})), HasSubstr("--freeze needs all nodes"));
}

TEST_P(Backup, ARestoredClusterHoldsItsTimersAndEffectsUntilItIsResumed) {
  backup_cluster source{options()};
  source.probe(us::ref<mailer>{}).on<Mail>([](auto mail) { mail.fail("no connection"); });
  ASSERT_TRUE(source.call_source<Mail>("x", [](auto) {}).done());
  ASSERT_TRUE(source.arm("x", 2000).done());
  const auto file = source.backup();
  ASSERT_EQ(error_text(file), "");

  backup_cluster target{options()};
  int attempts = 0;
  target.probe(us::ref<mailer>{}).on<Mail>([&](auto) { ++attempts; });
  EXPECT_EQ(target.restore_on_hold(*file), "its effects and timers");
  for (const auto& node : target.nodes()) target.node(node).kill();
  for (const auto& node : target.nodes()) target.node(node).start();
  target.advance(5s);
  ASSERT_TRUE(target.emit("x", "y").done());
  target.advance(2s);
  EXPECT_EQ(attempts, 0);
  EXPECT_EQ(target.state<courier::source>("x").getRings(), 0u);
  EXPECT_EQ(target.state<sink>("y").getCount(), 1u) << "messages stay within the cluster";
  us::simulated_console console{target.world(), us::simulated_config("counter")};
  EXPECT_THAT(console.status(), HasSubstr("so it holds its effects and timers"));

  ASSERT_EQ(target.resume(), "");
  target.advance(3s);
  EXPECT_GT(attempts, 0);  // The simulator repeats some attempts.
  EXPECT_EQ(target.state<courier::source>("x").getRings(), 1u);
  EXPECT_THAT(console.status(), testing::Not(HasSubstr("so it holds")));
}

TEST_P(Backup, CarriesTheIdempotencyKeysToEveryPattern) {
  const auto add_once = [](backup_cluster& cluster, std::uint64_t key) {
    const auto fill = [](auto add) { add.setAmount(5); };
    const auto call =
        cluster.client_at("b").call<Add>(us::ref<sink>{"x"}, fill, {.idempotency_key = key}).wait();
    return call.done() ? call.reply().getCount() : 0;
  };
  constexpr std::uint64_t keys = 8;  // Enough for both values of the top bit.
  backup_cluster source{options()};
  for (std::uint64_t key = 1; key <= keys; ++key) ASSERT_EQ(add_once(source, key), 5 * key);
  const auto file = source.backup({.freezes = true});
  ASSERT_EQ(error_text(file), "");
  for (const auto pattern : backup_patterns) {
    backup_cluster target{{.partitions = 4, .replication = pattern}};
    ASSERT_EQ(target.restore(*file), "");
    for (std::uint64_t key = 1; key <= keys + 1; ++key) EXPECT_EQ(add_once(target, key), 5 * key);
  }
}

/// Returns a serialized BackupReply as `edit` changes it.
template <class Edit>
std::string edited_reply(const std::string& bytes, Edit edit) {
  capnp::MallocMessageBuilder copy;
  copy.setRoot(*us::entities::stored_record<us::message::BackupReply>{bytes});
  edit(copy.getRoot<us::message::BackupReply>());
  return us::to_bytes(copy);
}

TEST(BackupWithSeveralWriters, CarriesTheKeysThatItsSourceLacks) {
  const auto add_once = [](backup_cluster& cluster) {
    const auto fill = [](auto add) { add.setAmount(5); };
    const auto call =
        cluster.client_at("b").call<Add>(us::ref<sink>{"x"}, fill, {.idempotency_key = 1}).wait();
    return call.done() ? call.reply().getCount() : 0;
  };
  const us::cluster_options options{.replication = replication_pattern::leader_leader};
  backup_cluster source{options};
  ASSERT_EQ(add_once(source), 5u);
  source.advance(1s);

  // Node a is the source of the records, and seems to have no keys, as after a rebuild.
  std::string asked;
  source.before_call = [&](const std::string& node, step) {
    asked = node;
    return true;
  };
  source.edit_reply = [&](const std::string& bytes) {
    return edited_reply(bytes, [&](auto reply) {
      for (auto each : reply.getRecords())
        if (asked == "a") (void)each.disownKeys();
    });
  };
  const auto file = source.backup();
  ASSERT_EQ(error_text(file), "");
  backup_cluster target{options};
  ASSERT_EQ(target.restore(*file), "");
  EXPECT_EQ(add_once(target), 5u);
}

TEST(BackupWithSeveralWriters, FailsUntilTheSiblingsAreResolved) {
  const auto program = [] {
    us::service lists{"counter"};
    lists.on<counter::Add, counter::Total>(
        [](counter::Add::Reader add) { return add.getName(); },
        [](us::record<counter::Add>& kept, counter::Add::Reader add, counter::Total::Builder) {
          (void)kept.siblings();
          kept.reset().setAmount(add.getAmount());
        });
    return us::app{.name = "plain", .services = {us::service{"courier"}, lists}};
  };
  backup_cluster source{{.replication = replication_pattern::leader_leader,
                         .conflicts = us::conflict_policy::siblings},
                        program};
  source.network().isolate({"a"});
  ASSERT_EQ(source.add("a", "x", 1), 0);
  ASSERT_EQ(source.add("b", "x", 2), 0);
  source.network().heal();
  source.advance(3s);
  EXPECT_THAT(error_text(source.backup()), HasSubstr("x\" of counter has siblings"));
  EXPECT_EQ(error_text(source.backup({.best_effort = true})), "");
  EXPECT_THAT(source.warnings, testing::ElementsAre(HasSubstr("has siblings")));
  ASSERT_EQ(source.add("a", "x", 3), 0);
  EXPECT_EQ(error_text(source.backup({.freezes = true})), "");
}

TEST(BackupOfRecords, NeedsNoResume) {
  const auto plain = [] {
    return us::app{.name = "plain", .services = {us::service{"courier"}, record_counter_service()}};
  };
  backup_cluster source{{}, plain};
  source.fill(1);
  backup_cluster target{{}, plain};
  EXPECT_THAT(target.resume(), HasSubstr("no backup has been restored"));
  EXPECT_EQ(target.restore_on_hold(*source.backup()), "");
  EXPECT_EQ(target.resume(), "");
}

TEST(BackupAcrossVersions, BothTheCommandAndTheNodesMustKnowTheHold) {
  backup_cluster cluster{{}};
  const auto file = cluster.backup();
  cluster.edit_reply = [](const std::string& bytes) {
    return edited_reply(bytes, [](auto reply) { (void)reply.disownHold(); });
  };
  EXPECT_THAT(cluster.restore(*file), HasSubstr("upgrade all nodes first"));
  EXPECT_THAT(error_text(cluster.backup({.freezes = true})), HasSubstr("upgrade all nodes first"));

  // This command sees no work to hold, and so begins without a hold, like that of version 0.1.0.
  cluster.edit_reply = [](const std::string& bytes) {
    return edited_reply(bytes, [](auto reply) { reply.getHold().setProgramWork(""); });
  };
  EXPECT_THAT(cluster.restore(*file), HasSubstr("would not hold its effects and timers"));
}

/// Waits for four seconds, and then counts that its flow has ended.
struct waiter : us::steps<waiter, counter::Total> {
  using requests = us::list<Repair>;
  static constexpr bool public_state = true;
  static auto plan() { return std::array{step{"wait", &waiter::await}.within(4s)}; }

  void on(Repair::Reader) { start_steps(); }
  void await() { wait(); }
  void finished(const us::ending&) { edit().setValue(1); }
};

TEST(BackupOfEntities, HeldTimeDoesNotCountTowardTheLimitOfAStep) {
  const auto program = [] {
    auto application = courier_and_counter_app();
    application.services.front().add<waiter>("waiter");
    return application;
  };
  backup_cluster source{{}, program};
  ASSERT_TRUE(source.client_at("a").call<Repair>(us::ref<waiter>{"x"}).wait().done());
  const auto now_ms = source.node("a").context()->ports.clock->wall_ms();
  const auto file = source.backup({.now_ms = now_ms, .freezes = true});
  backup_cluster target{{}, program};
  target.advance(10s);  // The time since the freeze is held time too.
  target.restore_on_hold(*file);
  target.advance(10s);
  const auto expect_whole_limit = [](backup_cluster& cluster) {
    cluster.advance(3s);
    EXPECT_EQ(cluster.state<waiter>("x").getValue(), 0);
    cluster.advance(3s);
    EXPECT_EQ(cluster.state<waiter>("x").getValue(), 1);
  };
  ASSERT_EQ(target.resume(), "");
  expect_whole_limit(target);

  source.advance(10s);
  ASSERT_EQ(source.unfreeze(), "");
  expect_whole_limit(source);
}

/// Lists the epochs of its running instances.
struct fenced_writer : us::actor {
  using messages = us::list<Note>;
  explicit fenced_writer(std::set<std::uint64_t>* to) : running(to) {}
  void start() { running->insert(start_context().epoch.value); }
  void stop() { running->erase(start_context().epoch.value); }
  void on(Note::Reader) {}

  std::set<std::uint64_t>* running;
};

TEST(BackupOfSingletons, OnlyOneClusterRunsThemAndTheirEpochsGrow) {
  std::set<std::uint64_t> running;
  const auto program = [&running] {
    auto application = courier_and_counter_app();
    application.actors.push_back(us::on_one_node<fenced_writer>("writer", &running));
    return application;
  };
  std::uint64_t highest = 0;
  const auto expect_new_epoch = [&](backup_cluster& cluster) {
    ASSERT_TRUE(cluster.advance_until([&] { return !running.empty(); }, 10s));
    EXPECT_GT(*running.begin(), std::exchange(highest, *running.rbegin()));
  };
  backup_cluster source{{}, program};
  expect_new_epoch(source);
  const auto file = source.backup({.freezes = true});
  ASSERT_EQ(error_text(file), "");
  source.advance(2s);
  EXPECT_THAT(running, testing::IsEmpty());

  backup_cluster target{{}, program};
  EXPECT_THAT(target.restore_on_hold(*file), HasSubstr("singleton writer"));
  target.advance(2s);
  EXPECT_THAT(running, testing::IsEmpty());
  ASSERT_EQ(target.resume(), "");
  expect_new_epoch(target);

  // The operator gives up the move.
  ASSERT_EQ(error_text(target.backup({.freezes = true})), "");
  source.advance(10s);
  ASSERT_EQ(source.unfreeze(), "");
  expect_new_epoch(source);

  // A cluster that a restore creates never starts its singleton.
  ASSERT_EQ(error_text(source.backup({.freezes = true})), "");
  us::simulated_cluster trial{{.configure = [](auto& config) { config.auto_init = false; }},
                              program};
  trial.advance(1s);
  auto& founder = trial.node("b");
  const auto ignore = [](const auto&) {};
  founder.call(
      [&] { us::metadata::init_cluster(*founder.context(), ignore, /*is_on_hold=*/true); });
  EXPECT_FALSE(trial.advance_until([&] { return !running.empty(); }, 3s));
  EXPECT_TRUE(trial.wait_for_leader());
}

TEST_P(Backup, WithFreezeFailsIfAPartitionHasContinued) {
  backup_cluster source{options()};
  source.before_call = [&, is_done = false](auto&, step action) mutable {
    if (action != step::PIN || std::exchange(is_done, true)) return true;
    source.submit<us::message::ImportRecords>("counter", [](auto late) { late.setUnfreeze(); });
    source.advance(100ms);
    return true;
  };
  EXPECT_THAT(error_text(source.backup({.freezes = true})), HasSubstr("counter/0 is not frozen"));
}

TEST_P(Backup, AFreezeCanBeUndoneWhileANodeIsDown) {
  auto asynchronous = options();
  asynchronous.acknowledge = us::acknowledgement::async;
  backup_cluster source{asynchronous};
  ASSERT_EQ(error_text(source.backup({.freezes = true})), "");
  source.node("c").kill();
  source.advance(3s);
  EXPECT_EQ(source.unfreeze().find("once all nodes are back") == std::string::npos,
            GetParam() == replication_pattern::leader_follower);
  EXPECT_EQ(source.add("a", "x"), 1);
}

INSTANTIATE_TEST_SUITE_P(Patterns, Backup, testing::ValuesIn(backup_patterns),
                         [](const auto& each) {
                           std::string name{traits_of(each.param).name};
                           std::ranges::replace(name, '-', '_');
                           return name;
                         });

TEST(BackupFile, EveryTruncationAndEveryChangedByteIsDetected) {
  backup_cluster source{{.partitions = 2}};
  for (const auto* name : {"x", "y", "z"}) source.add("a", name);
  const auto file = *source.backup();
  const auto is_valid = [](const std::string& bytes) {
    return static_cast<bool>(us::backup::verify_backup(source_of(bytes), {}));
  };
  ASSERT_TRUE(is_valid(file));
  EXPECT_FALSE(is_valid(file + file));
  for (std::size_t i = 0; i < file.size(); ++i) {
    auto damaged = file;
    damaged[i] ^= 1;
    ASSERT_FALSE(is_valid(damaged)) << i;
    ASSERT_FALSE(is_valid(file.substr(0, i))) << i;
  }
  backup_cluster target{{.partitions = 2}};
  target.before_call = [](auto&, step) -> bool { throw std::logic_error{"a node was contacted"}; };
  EXPECT_THAT(target.restore(file.substr(0, file.size() - 1)), HasSubstr("is truncated"));
}

TEST(BackupFile, IsRefusedIfARecordIsMalformedDespiteValidChecksums) {
  std::string file;
  us::backup::file_writer writer{[&](std::string_view bytes) -> us::status {
    file += bytes;
    return us::done{};
  }};
  capnp::MallocMessageBuilder total;
  total.initRoot<counter::Total>().setValue(1);
  std::string encoded;
  us::encode_record("bad", us::to_bytes(total).replace(0, 8, 8, '\xff'), encoded);
  ASSERT_TRUE(writer.write_manifest({.partitions = {{"counter", 1}}}));
  ASSERT_TRUE(writer.write_records("counter", 0, encoded) && writer.write_summary());
  EXPECT_THAT(
      error_text(us::backup::verify_backup(source_of(file), {1, {record_counter_service()}})),
      HasSubstr("the record \"bad\" is malformed"));
}

TEST(BackupFile, IsRefusedByAProgramThatPartitionsDifferently) {
  ASSERT_NE(us::partition_of("a", 2), us::partition_of("user:1000", 2));
  backup_cluster source{{.partitions = 2}, [] {
                          auto application = courier_and_counter_app();
                          application.services.back().partition_by(
                              [](std::string_view) { return std::string_view{"a"}; });
                          return application;
                        }};
  source.add("a", "user:1000");
  backup_cluster target{{.partitions = 2}};
  EXPECT_THAT(target.restore(*source.backup()),
              HasSubstr("the key \"user:1000\" belongs to partition 1, not to partition 0"));
  EXPECT_EQ(target.add("a", "a"), 1);
}

TEST(BackupWithAsyncWrites, NeedsEveryMultiWriterReplica) {
  backup_cluster source{{.replication = replication_pattern::leader_leader,
                         .acknowledge = us::acknowledgement::async}};
  source.node("c").crash();
  EXPECT_THAT(error_text(source.backup()), HasSubstr("only 2 of the 3 replicas"));
}

// -- Messages and timers

/// Enough sources that messages flow between most pairs of partitions.
constexpr int source_count = 41;

/// Makes the sources send messages and set timers, as long as `is_running` is true.
void start_message_load(backup_cluster& cluster, const bool& is_running, us::duration interval) {
  cluster.run_every(interval, [&cluster, &is_running, number = 0]() mutable {
    const auto key = std::to_string(++number % source_count);
    const auto& at = cluster.nodes()[static_cast<std::size_t>(number) % 3];
    if (!is_running || !cluster.node(at).running() || cluster.node(at).paused()) return is_running;
    if (number % 5 == 0)
      (void)cluster.client_at(at).call<Arm>(us::ref<source>{key}, [&](auto arm) {
        arm.setDelayMs(200);
        arm.setName(std::to_string(number));
      });
    else
      (void)cluster.client_at(at).call<Emit>(us::ref<source>{key}, [&](auto emit) {
        emit.setTo("to " + key);
        emit.setToArchive(key == "0");
      });
    return true;
  });
}

void expect_each_message_handled_once(backup_cluster& cluster) {
  cluster.advance(15s);
  std::uint64_t sent = 0;
  for (int i = 0; i < source_count; ++i) {
    const auto key = std::to_string(i);
    const auto from = cluster.state<source>(key);
    const auto to =
        key == "0" ? cluster.state<archive>("to " + key) : cluster.state<sink>("to " + key);
    sent += from.getSent();
    EXPECT_EQ(to.getCount(), from.getSent());
    EXPECT_EQ(from.getAnswered(), from.getSent());
    EXPECT_EQ(to.getMisordered() + from.getMisordered(), 0u);
    EXPECT_EQ(from.getRings(), from.getArmed());
  }
  EXPECT_GT(sent, 0u);
}

/// Takes a backup while messages flow. When the source pins its snapshots, its replicas of the
/// partitions that one peer leads are 80 ms older than its other replicas.
std::string backup_during_messages(
    std::uint64_t seed, replication_pattern pattern = replication_pattern::leader_follower) {
  backup_cluster cluster{{.seed = seed,
                          .partitions = 3,
                          .replication = pattern,
                          .acknowledge = us::acknowledgement::quorum}};
  bool is_running = true;
  start_message_load(cluster, is_running, 3ms);
  cluster.advance(300ms);
  cluster.before_call = [&](const std::string& at, step action) {
    if (action != step::PIN) return true;
    cluster.advance(10ms);
    cluster.network().clog(at == "b" ? "c" : "b", at, 100ms);
    cluster.advance(80ms);
    return true;
  };
  const auto file = cluster.backup();
  EXPECT_EQ(error_text(file), "");
  is_running = false;
  if (pattern == replication_pattern::leader_follower) expect_each_message_handled_once(cluster);
  return file ? *file : "";
}

TEST(BackupOfEntities, IsAConsistentCut) {
  for (std::uint64_t seed = 1; seed <= 2; ++seed) {
    backup_cluster target{{.partitions = 3}};
    ASSERT_EQ(target.restore(backup_during_messages(seed)), "");
    expect_each_message_handled_once(target);
  }
}

// Concurrent updates of an entity overwrite each other with several writers. The archive has one
// leader, so its count is exact, and every message that the archive has handled must be known to
// the restored sender.
TEST(BackupOfEntities, WithSeveralWritersLeavesNoGapInAChannel) {
  for (const auto pattern : {replication_pattern::leader_leader, replication_pattern::leaderless}) {
    backup_cluster target{{.partitions = 3}};
    ASSERT_EQ(target.restore(backup_during_messages(1, pattern)), "");
    target.run_liveness_phase();
    EXPECT_GT(target.state<archive>("to 0").getCount(), 0u);
    EXPECT_FALSE(target.has_logged("has lost data"));
  }
}

TEST(BackupOfEntities, NoMessageIsDeliveredBeforeTheRestoreHasFinished) {
  backup_cluster target{{.partitions = 3}};
  target.before_call = [&](auto&, step action) {
    if (action == step::WRITE) target.advance(500ms);
    return true;
  };
  ASSERT_EQ(target.restore(backup_during_messages(1)), "");
  target.advance(2s);
  for (const auto& name : target.nodes())
    for (const auto& each : target.node(name).context()->entity_host->services())
      EXPECT_EQ(each.index.status().blocked, "") << "the verdict would repeat this reason";
  expect_each_message_handled_once(target);
}

// Source: apple/foundationdb#3873. The new cluster's clock is behind the end of the saved pause.
TEST(BackupOfEntities, TheRestoredClusterDoesNotInheritThePause) {
  backup_cluster cluster{{.partitions = 2}};
  cluster.advance(60s);
  backup_cluster target{{.partitions = 2}};
  ASSERT_EQ(target.restore(*cluster.backup()), "");
  ASSERT_TRUE(target.emit("from", "to").done());
  target.advance(1s);
  EXPECT_EQ(target.state<sink>("to").getCount(), 1u);
}

TEST(BackupOfEntities, ThePauseEndsByItselfAndTheBackupNoticesThat) {
  backup_cluster cluster{{.partitions = 2}};
  int pauses = 0;
  bool has_stalled = false;
  cluster.before_call = [&](auto&, step action) {
    if (action == step::PAUSE) ++pauses;
    if (action != step::RESUME || std::exchange(has_stalled, true)) return true;
    EXPECT_TRUE(cluster.emit("from", "to").done());
    cluster.advance(5s);
    EXPECT_EQ(cluster.state<sink>("to").getCount(), 0u);
    cluster.advance(15s);
    EXPECT_EQ(cluster.state<sink>("to").getCount(), 1u);
    return true;
  };
  EXPECT_EQ(error_text(cluster.backup()), "");
  EXPECT_EQ(pauses, 2);
}

TEST(BackupSweep, EachBackupThatSucceedsUnderFaultsIsAConsistentCut) {
  us::sweep({.fault_duration = 4s, .partitions = 2}, 4, [](const us::cluster_options& options) {
    backup_cluster cluster{options};
    bool is_running = true;
    start_message_load(cluster, is_running, 15ms);
    cluster.advance(300ms);
    // The commands advance the simulation, so the faults are injected between their requests.
    std::mt19937_64 random{options.seed};
    cluster.before_call = [&](auto&, step) {
      const auto& victim = cluster.nodes()[random() % 3];
      const auto choice = random() % 16;
      if (choice == 0) cluster.network().isolate_for({victim}, 1500ms);
      if (choice == 1) cluster.network().clog(victim, victim == "a" ? "b" : "a", 300ms);
      if (choice == 2) cluster.request_leadership_transfer(victim, random() % 2 == 0 ? 0 : 1);
      if (choice == 3) cluster.node(victim).kill();
      if (choice == 3) cluster.node(victim).start();
      return choice != 4;
    };
    auto file = cluster.backup();
    for (int attempt = 0; attempt < 20 && !file; ++attempt) {
      cluster.advance(1s);
      file = cluster.backup();
    }
    is_running = false;
    ASSERT_EQ(error_text(file), "");
    backup_cluster target{{.partitions = options.seed % 2 == 0 ? 2u : 4u}};
    ASSERT_EQ(target.restore(*file), "");
    expect_each_message_handled_once(target);
  });
}

// -- The copy-on-write snapshot

class model_records : public us::committed_records {
 public:
  us::record_bytes get(std::string_view key) const override {
    const auto found = values.find(std::string{key});
    return found == values.end() ? us::record_bytes{std::nullopt} : std::string_view{found->second};
  }
  /// Visits a sixteenth of the slots.
  std::uint32_t scan(std::uint32_t cursor, us::scan_budget&,
                     const us::record_callback& visit) const override {
    const auto end = cursor + us::state::slot_count / 16;
    for (const auto& [key, value] : values)
      if (us::state::slot_of(key) >= cursor && us::state::slot_of(key) < end) visit(key, value);
    return end % us::state::slot_count;
  }

  std::map<std::string, std::string> values;
};

TEST(SnapshotExport, ReturnsEachRecordOnceWithItsValueAtTheStart) {
  for (std::uint64_t seed = 0; seed < 30; ++seed) {
    std::mt19937_64 random{seed};
    model_records records;
    for (int i = 0; i < 100; ++i) records.values[std::to_string(random() % 200)] = "old";
    const auto expected = records.values;
    const auto budget = std::make_shared<us::export_budget>();
    us::snapshot_export snapshot{budget, seed};
    std::map<std::string, std::string> exported;
    while (!snapshot.is_complete()) {
      for (auto changes = random() % 30; changes > 0; --changes) {
        const auto key = std::to_string(random() % 200);
        snapshot.before_change(records, key);
        random() % 3 == 0 ? (void)records.values.erase(key) : (void)(records.values[key] = "new");
      }
      ASSERT_TRUE(us::decode_records(*snapshot.read_chunk(records), [&](auto key, auto value) {
        EXPECT_TRUE(exported.emplace(key, value).second) << "seed " << seed;
      }));
    }
    EXPECT_EQ(exported, expected) << "seed " << seed;
    EXPECT_EQ(budget->bytes, 0u);
  }
}

/// The records of an in-memory state.
class state_records final : public us::committed_records {
 public:
  us::record_bytes get(std::string_view key) const override { return state_->get(key); }
  std::uint32_t scan(std::uint32_t cursor, us::scan_budget& budget,
                     const us::record_callback& visit) const override {
    return state_->scan(cursor, budget, visit);
  }
  void put(std::string_view key, std::string_view value) {
    const us::state_change change{us::change_kind::put, key, value};
    state_->apply({&change, 1}, {});
  }

 private:
  std::unique_ptr<us::state> state_ = us::make_memory_state();
};

TEST(SnapshotExport, SplitsOneLargeSlotWhileItsRecordsChange) {
  state_records records;
  const std::string old_value(10'000, 'o');
  for (int i = 0; i < 300; ++i) records.put(us::test::colliding_key(i), old_value);
  us::snapshot_export snapshot{std::make_shared<us::export_budget>(), 0};
  std::set<std::string> exported;
  for (int step = 0; !snapshot.is_complete(); ++step) {
    for (const int i : {step, 150 + step, 299 - step, 300 + step}) {
      snapshot.before_change(records, us::test::colliding_key(i));
      records.put(us::test::colliding_key(i), "new");
    }
    const auto chunk = *snapshot.read_chunk(records);
    EXPECT_LT(chunk.size(), 2 * us::snapshot_export::chunk_bytes);
    ASSERT_TRUE(us::decode_records(chunk, [&](auto key, auto value) {
      EXPECT_TRUE(exported.emplace(key).second && value == old_value);
    }));
  }
  EXPECT_EQ(exported.size(), 300u);
}

TEST(SnapshotExport, FailsAndFreesItsMemoryIfWritesOutpaceTheReader) {
  model_records records;
  for (int i = 0; i < 100; ++i) records.values[std::to_string(i)] = std::string(20'000, 'v');
  const auto budget = std::make_shared<us::export_budget>(us::export_budget{1u << 20});
  us::snapshot_export snapshot{budget, 1};
  for (const auto& [key, value] : records.values) snapshot.before_change(records, key);
  EXPECT_EQ(budget->bytes, 0u);
  EXPECT_THAT(error_text(snapshot.read_chunk(records)), HasSubstr("overwritten faster"));
}

TEST(SnapshotExport, FailsForNowIfAMergeFunctionIsParked) {
  struct unmergeable_records : model_records {
    std::uint32_t scan(std::uint32_t, us::scan_budget&, const us::record_callback&) const override {
      throw us::parked_error{{us::message::Reason::PARKED, "merge of Cart is parked", 60s}, {}};
    }
  };
  us::snapshot_export snapshot{std::make_shared<us::export_budget>(), 0};
  const auto chunk = snapshot.read_chunk(unmergeable_records{});
  ASSERT_FALSE(chunk);
  EXPECT_EQ(chunk.error().code, us::errc::overloaded);
  EXPECT_THAT(chunk.error().text, HasSubstr("merge of Cart is parked; retry in 60 s"));
}

}  // namespace
}  // namespace courier
