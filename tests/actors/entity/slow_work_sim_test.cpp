// Tests handlers and effects that take time or never return, in the simulated cluster.
#include "actors/entity/entity_host.hpp"
#include "runtime/node/context.hpp"
#include "tests/actors/entity/courier_cluster.hpp"

#include <map>
#include <set>

namespace courier {
namespace {

using namespace std::chrono_literals;

[[maybe_unused]] const bool computes_in_virtual_time = (compute_for = us::simulate_work, true);

/// Checks that other entities keep answering: calls one every 20 ms, through each node in turn.
class liveness_checker {
 public:
  explicit liveness_checker(courier_cluster& cluster) : cluster_(cluster) {}

  /// Runs the cluster until `done()` returns true. Fails unless that happens within `limit`, and
  /// every call meanwhile succeeds within `latency_max`.
  testing::AssertionResult answers_until(const std::function<bool()>& done, us::duration limit,
                                         us::duration latency_max = 250ms) {
    for (const auto end = cluster_.now() + limit; !done(); cluster_.advance(20ms)) {
      if (cluster_.now() > end) return testing::AssertionFailure() << "the work has not ended";
      const auto& node = cluster_.nodes()[++count_ % cluster_.nodes().size()];
      const auto sent_at = cluster_.now();
      const us::ref<sink> other{"light " + std::to_string(count_ % 16)};
      const auto result = cluster_.client_at(node).call<Add>(other).wait();
      if (const auto latency = cluster_.now() - sent_at; !result.done() || latency > latency_max)
        return testing::AssertionFailure() << "a call through " << node << " ended after "
                                           << latency / 1ms << " ms: " << result.error_message();
    }
    return testing::AssertionSuccess();
  }

 private:
  courier_cluster& cluster_;
  std::size_t count_ = 0;
};

us::entities::outbox_status pending_work(courier_cluster& cluster, const std::string& node) {
  return cluster.node(node).context()->entity_host->find_service("courier")->index.status();
}

bool is_worked_off(courier_cluster& cluster) {
  return std::ranges::all_of(cluster.nodes(), [&](const auto& node) {
    const auto pending = pending_work(cluster, node);
    return pending.messages == 0 && pending.timers == 0;
  });
}

auto emit_many(us::simulated_client& client, const std::string& from, const std::string& to,
               unsigned count, Behavior behavior = Behavior::COMPUTE) {
  return client.call<Emit>(us::ref<source>{from}, [&](auto emit) {
    emit.setTo(to);
    emit.setCount(count);
    emit.setBehavior(behavior);
    emit.setAsNote(true);
  });
}

const auto all_patterns =
    testing::Values(us::replication_pattern::leader_follower,
                    us::replication_pattern::leader_leader, us::replication_pattern::leaderless);
const auto name_of_pattern = [](const auto& pattern) {
  return std::array{"leader_follower", "leader_leader", "leaderless"}[pattern.index];
};

struct Backlog : testing::TestWithParam<us::replication_pattern> {};

TEST_P(Backlog, OfMessagesIsWorkedOffBesideCalls) {
  courier_cluster cluster{{.replication = GetParam()}};
  cluster.advance(2s);
  const auto leader = cluster.leader();
  const auto start = cluster.now();
  ASSERT_TRUE(emit_many(cluster.client_at("b"), "from", "hot", 400).wait().done());
  EXPECT_TRUE(liveness_checker{cluster}.answers_until([&] { return is_worked_off(cluster); }, 32s));
  EXPECT_GT((cluster.now() - start) / 1ms, 17'500)
      << "16 s of work get at most eight ninths of the time";
  EXPECT_EQ(cluster.leader(), leader);
  EXPECT_EQ(cluster.state<sink>("hot").getCount(), 400u);
  EXPECT_EQ(cluster.state<sink>("hot").getMisordered(), 0u);
}

TEST_P(Backlog, OfTimersIsWorkedOffBesideCalls) {
  courier_cluster cluster{{.replication = GetParam()}};
  cluster.advance(2s);
  ASSERT_TRUE(cluster
                  .call_source<Arm>("k",
                                    [](auto arm) {
                                      arm.setCount(200);
                                      arm.setBehavior(Behavior::COMPUTE);
                                    })
                  .done());
  EXPECT_TRUE(liveness_checker{cluster}.answers_until([&] { return is_worked_off(cluster); }, 20s));
  EXPECT_EQ(cluster.state<source>("k").getRings(), 200u);
}

// Each of about 40 channels has slices of its own, and all of them start at the same moment.
TEST_P(Backlog, InManyPartitionsIsWorkedOffBesideCalls) {
  courier_cluster cluster{{.partitions = 12, .replication = GetParam()}};
  cluster.advance(4s);
  for (int i = 0; i < 48; ++i)
    (void)emit_many(cluster.client_at("b"), std::to_string(i), "hot " + std::to_string(i % 5), 4);
  cluster.advance(10ms);
  EXPECT_TRUE(
      liveness_checker{cluster}.answers_until([&] { return is_worked_off(cluster); }, 20s, 400ms));
  // With several writers, two replicas handle messages for one sink at once, and one change loses.
  const auto handled = cluster.state<sink>("hot 0").getCount();
  EXPECT_TRUE(GetParam() == us::replication_pattern::leader_follower ? handled == 40 : handled > 0)
      << handled;
}

TEST_P(Backlog, OfPeriodicTasksLeavesRoomForCalls) {
  const auto with_task = [] {
    auto application = courier_app();
    application.services[0].every(1ms, [](us::records<Pong>&) { us::simulate_work(40ms); });
    application.services[0].last_write_wins<Pong>();
    return application;
  };
  courier_cluster cluster{{.partitions = 24, .replication = GetParam()}, with_task};
  cluster.advance(6s);
  const auto end = cluster.now() + 3s;
  EXPECT_TRUE(
      liveness_checker{cluster}.answers_until([&] { return cluster.now() > end; }, 5s, 400ms));
}

INSTANTIATE_TEST_SUITE_P(Patterns, Backlog, all_patterns, name_of_pattern);

constexpr us::timing short_stalls{.stall_timeout = 6s};

unsigned count_restarts(courier_cluster& cluster) {
  std::uint64_t starts = 0;
  for (const auto& name : cluster.nodes()) starts += cluster.node(name).start_count() - 1;
  return static_cast<unsigned>(starts);
}

struct EndlessHandler : testing::TestWithParam<us::replication_pattern> {};

TEST_P(EndlessHandler, BecomesADeadLetterAfterTwoStalls) {
  for (const bool is_timer : {false, true}) {
    // A node needs longer to restart than the others need to elect a leader.
    courier_cluster cluster{
        {.timing = short_stalls, .restart_delay = 2s, .replication = GetParam()}};
    cluster.allow_failure("has not returned");
    cluster.advance(2s);
    if (is_timer)
      cluster.arm("k", 100, "", Behavior::HANG);
    else
      cluster.emit("from", "to", Behavior::HANG);
    cluster.advance(4min);  // Each of the two attempts is followed by a pause.
    EXPECT_EQ(count_restarts(cluster), 2u) << cluster.world().timeline().text(60);
    EXPECT_EQ(cluster.dead_letter_count(), 1u);
    EXPECT_TRUE(cluster.emit("from", "to").done());
    cluster.run_liveness_phase();
    EXPECT_EQ(cluster.state<sink>("to").getCount(), 1u);
  }
}

TEST_P(EndlessHandler, InAPeriodicTaskIsParkedAfterOneStall) {
  const auto with_task = [] {
    auto application = courier_app();
    application.services[0].every(3s, [](us::records<Pong>&) { us::simulate_work(us::forever); });
    application.services[0].last_write_wins<Pong>();
    return application;
  };
  courier_cluster cluster{{.timing = short_stalls, .restart_delay = 2s, .replication = GetParam()},
                          with_task};
  cluster.allow_failure("has not returned");
  cluster.advance(45s);
  EXPECT_EQ(count_restarts(cluster), 1u) << cluster.world().timeline().text(60);
  EXPECT_TRUE(cluster.has_logged("the handler periodic task of courier"));
  EXPECT_TRUE(cluster.emit("from", "to").done());
}

INSTANTIATE_TEST_SUITE_P(Patterns, EndlessHandler, all_patterns, name_of_pattern);

TEST(SlowHandler, BelowTheStallTimeoutCausesNoElectionAndRunsOnce) {
  const auto with_slow_request = [] {
    auto application = courier_app();
    application.services[0].on<Ping, Pong>(
        [](Ping::Reader) { return std::string{"k"}; },
        [](us::record<Pong>& calls, Ping::Reader, Pong::Builder reply) {
          us::simulate_work(3s);
          calls.edit().setNumber(calls.read().getNumber() + 1);
          reply.setNumber(calls.read().getNumber());
        });
    return application;
  };
  courier_cluster cluster{{}, with_slow_request};
  cluster.advance(1s);
  const auto leader = cluster.leader();
  const auto sent_at = cluster.now();
  const auto result =
      cluster.client_at(cluster.follower()).call<Ping, Pong>(us::service_ref{"courier"}).wait();
  EXPECT_EQ(result.reply().getNumber(), 1u) << result.error_message();
  EXPECT_GE(cluster.now() - sent_at, 3s);
  EXPECT_EQ(cluster.leader(), leader);
}

// The peers' messages are unread when the handler returns, but that does not make the peers absent.
TEST(SlowHandler, StillWaitsForAllReachableReplicas) {
  us::service slow{"slow"};
  slow.last_write_wins<Pong>();
  slow.on<Ping, Pong>([](Ping::Reader) { return std::string{"k"}; },
                      [](us::record<Pong>& calls, Ping::Reader, Pong::Builder) {
                        us::simulate_work(1500ms);
                        calls.edit().setNumber(1);
                      });
  us::simulated_cluster cluster{{.replication = us::replication_pattern::leader_leader,
                                 .acknowledge = us::acknowledgement::all},
                                slow};
  cluster.advance(3s);
  const auto call = cluster.client_at("b").call<Ping, Pong>(us::service_ref{"slow"});
  cluster.network().clog("c", "b", 1800ms);
  const auto sent_at = cluster.now();
  EXPECT_TRUE(call.wait().done());
  EXPECT_GE(cluster.now() - sent_at, 1800ms);
}

/// Ten effects of 2 s each, which have just started.
class ten_effects {
 public:
  explicit ten_effects(courier_cluster& cluster, us::duration length = 2s) : cluster_(cluster) {
    cluster.probe(us::ref<mailer>{}).on<Mail>([this, length](auto mail) {
      attempts_[mail.id()].push_back(cluster_.now());
      us::simulate_work(length);
      mail.reply();
    });
    cluster.advance(2s);
    for (int i = 0; i < 10; ++i) cluster.call_source<Mail>("k", [](auto) {});
    cluster.advance(200ms);
    EXPECT_EQ(attempts_.size(), 10u);
    started_at_ = cluster.now();
  }

  /// Returns the number of effects that a node has started again since the constructor returned.
  std::ptrdiff_t repeated() const {
    return std::ranges::count_if(
        attempts_, [this](const auto& each) { return each.second.back() > started_at_; });
  }

 private:
  courier_cluster& cluster_;
  std::map<std::string, std::vector<us::duration>> attempts_;
  us::duration started_at_{};
};

struct RunningEffects : testing::TestWithParam<us::replication_pattern> {};

TEST_P(RunningEffects, FinishBeforeAStop) {
  courier_cluster cluster{{.replication = GetParam()}};
  const ten_effects effects{cluster};
  for (const auto& name : cluster.nodes()) {  // A rolling restart.
    ASSERT_TRUE(cluster.node(name).stop());
    cluster.node(name).start();
    cluster.advance(400ms);
  }
  cluster.run_liveness_phase();
  EXPECT_EQ(effects.repeated(), 0);
  EXPECT_GE(cluster.state<source>("k").getAnswered(), 10u);
}

INSTANTIATE_TEST_SUITE_P(Patterns, RunningEffects, all_patterns, name_of_pattern);

TEST(RunningEffect, IsNotRepeatedAfterALeadershipTransfer) {
  courier_cluster cluster;
  const ten_effects effects{cluster};
  ASSERT_TRUE(cluster.transfer_leadership(cluster.follower()));
  cluster.run_liveness_phase();
  EXPECT_EQ(effects.repeated(), 0);
  EXPECT_EQ(cluster.state<source>("k").getAnswered(), 10u);
}

TEST(RunningEffect, IsRepeatedSoonAfterACrash) {
  courier_cluster cluster;
  const ten_effects effects{cluster};
  cluster.node(cluster.leader()).crash();
  cluster.advance(1s);
  EXPECT_EQ(effects.repeated(), 10);
}

TEST(RunningEffect, ThatNeverReturnsIsReportedAndDelaysNoStopForLong) {
  courier_cluster cluster{{.timing = short_stalls}};
  const ten_effects effects{cluster, us::forever};
  cluster.advance(8s);
  EXPECT_THAT(
      pending_work(cluster, cluster.leader()).blocked,
      HasSubstr(
          "an attempt of the effect courier/mailer for source[k] has exceeded stall_timeout_ms"));
  EXPECT_TRUE(cluster.node(cluster.leader()).stop(6s));
  cluster.advance(1s);
  EXPECT_EQ(effects.repeated(), 10);
}

struct SlowWorkSweep : testing::TestWithParam<us::replication_pattern> {};

// Backlogs and one endless handler meet the faults. Once the faults are healed and the endless
// handler is parked, other entities must answer while a further backlog is worked off.
TEST_P(SlowWorkSweep, KeepsOtherEntitiesAnswering) {
  const bool is_exactly_once = GetParam() == us::replication_pattern::leader_follower;
  us::sweep(
      {.timing = short_stalls,
       .fault_duration = 8s,
       .partitions = 2,
       .replication = GetParam(),
       .acknowledge = us::acknowledgement::quorum},
      3, [&](const us::cluster_options& options) {
        courier_cluster cluster{options};
        cluster.allow_failure("has not returned");
        ASSERT_TRUE(cluster.arm("endless", 3000, "", Behavior::HANG).done());
        for (const std::string key : {"p", "q", "r"})
          ASSERT_TRUE(emit_many(cluster.client_at("b"), key, key, 60).wait().done());
        cluster.run_safety_phase();
        cluster.world().heal_all();
        ASSERT_TRUE(cluster.advance_until([&] { return cluster.dead_letter_count() > 0; }, 90s));
        cluster.run_liveness_phase(60s);
        cluster.advance(8s);  // A node that has not heard of the dead letter may be frozen.
        ASSERT_TRUE(emit_many(cluster.client_at("b"), "s", "s", 60).wait().done());
        EXPECT_TRUE(liveness_checker{cluster}.answers_until([&] { return is_worked_off(cluster); },
                                                            30s, 1s));
        for (const std::string key : {"p", "q", "r", "s"}) {
          const auto handled = cluster.state<sink>(key).getCount();
          EXPECT_TRUE(is_exactly_once ? handled == 60 : handled > 0) << key << " " << handled;
        }
      });
}

INSTANTIATE_TEST_SUITE_P(Patterns, SlowWorkSweep, all_patterns, name_of_pattern);

}  // namespace
}  // namespace courier
