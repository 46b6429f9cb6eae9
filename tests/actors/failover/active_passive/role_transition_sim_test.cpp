// Tests in the simulator that an active-passive node loses no event during a role transition, when
// the old role actor has exited and the new role actor has not started yet. Each test runs
// repeatedly and injects the event one actor step later in each run.
#include "tests/actors/failover/active_passive/sim_group.hpp"
#include "tests/support/vip_checks.hpp"

#include <gtest/gtest.h>

#include "messages/active_passive.capnp.h"

namespace understudy::test::role_transitions {
namespace {

using namespace std::chrono_literals;
using namespace understudy::active_passive;

/// An upper bound on the actor steps that one role transition takes.
constexpr int steps = 40;

/// Runs `scenario` once for each step number, each time on a new group in which node a is active.
void at_each_step(const sim_group_options& options,
                  const std::function<void(sim_group&, int step)>& scenario) {
  for (int step = 0; step < steps && !::testing::Test::HasFailure(); ++step) {
    SCOPED_TRACE("step " + std::to_string(step));
    sim_group group{options};
    ASSERT_TRUE(group.settles("a"));
    scenario(group, step);
    if (::testing::Test::HasFailure()) ADD_FAILURE() << group.sim().timeline().text();
  }
}

sim_group_options two_nodes() {
  return {.seed = test_seed(), .priorities = {{"a", 150}}};
}

// The health check of b fails and immediately succeeds again. Node b must be able to take over.
TEST(RoleTransition, NodeIsEligibleAfterBriefHealthCheckFailure) {
  at_each_step(two_nodes(), [](sim_group& group, int step) {
    group.at_step("b", step, [&] { group.send_in_step("b", health_changed{}); });
    group.send("b", health_changed{"web: no result yet"});
    group.sim().node("a").crash();
    EXPECT_TRUE(group.settles("b"));
  });
}

TEST(RoleTransition, NodeIsEligibleAfterBriefMaintenance) {
  at_each_step(two_nodes(), [](sim_group& group, int step) {
    group.at_step("b", step, [&] { group.send_in_step("b", maintenance_changed{false}); });
    group.send("b", maintenance_changed{true});
    group.sim().node("a").crash();
    EXPECT_TRUE(group.settles("b"));
  });
}

TEST(RoleTransition, NodeIsEligibleAfterBriefLinkFailure) {
  at_each_step(two_nodes(), [](sim_group& group, int step) {
    for (const std::string node : {"a", "b"}) {
      group.at_step(node, step, [&group, node] {
        group.tracker().inject_event(node, {vip_event_kind::link_up, "e0 is up"});
      });
      group.sim().node(node).call([&] {
        group.tracker().inject_event(node, {vip_event_kind::link_down, "e0 is down"});
      });
      EXPECT_TRUE(group.settles());
    }
    group.sim().node(group.holder()).crash();
    EXPECT_TRUE(group.settles());
  });
}

// An external selector, and not an election, determines the active node.
TEST(RoleTransition, NodeIsActiveAfterBriefDeselection) {
  for (int step = 0; step < steps && !HasFailure(); ++step) {
    SCOPED_TRACE("step " + std::to_string(step));
    sim_group group{{.seed = test_seed(), .selector_name = "the test"}};
    group.sim().run_for(1s);
    group.send("a", selection_changed{{true, "it is chosen"}});
    ASSERT_TRUE(group.settles("a"));
    group.at_step("a", step, [&] {
      group.send_in_step("a", selection_changed{{true, "it is again"}});
    });
    group.send("a", selection_changed{{false, "b is chosen"}});
    EXPECT_TRUE(group.settles("a"));
  }
}

// The active node b crashes. While a is taking over, an operator sends a handover command to a, so
// c must become active.
TEST(RoleTransition, CandidateHonoursHandoverCommand) {
  at_each_step(
      {.nodes = {"a", "b", "c"}, .seed = test_seed(), .priorities = {{"a", 150}, {"b", 120}}},
      [](sim_group& group, int step) {
        group.send("a", handover_command{});
        ASSERT_TRUE(group.settles("b"));
        const auto claims = group.log_count("role=candidate");
        group.at_step(
            "a", step, [&] { group.send_in_step("a", handover_command{}); },
            [&group, claims] { return group.log_count("role=candidate") > claims; });
        group.sim().node("b").crash();
        EXPECT_TRUE(group.settles("c"));
      });
}

// The process on a is killed. Node b receives a single "connection refused" notification while
// changing from ineligible to passive.
TEST(RoleTransition, ConnectionRefusedByActiveIsNotLost) {
  at_each_step(two_nodes(), [](sim_group& group, int step) {
    group.send("b", health_changed{"web: connection refused"});
    group.sim().run_for(1s);
    group.sim().node("a").kill();
    group.sim().run_for(5ms);
    const auto a = node_id_of("a");
    bool delivered = false;
    group.at_step("b", step, [&] {
      group.send_in_step("b", peer_connection_refused{a});
      delivered = true;
    });
    group.send("b", health_changed{});
    ASSERT_TRUE(group.sim().run_until([&] { return delivered; }, 1s));
    EXPECT_TRUE(group.sim().run_until([&] { return group.log_count("b is active") > 0; }, 30ms))
        << "b lost the notification and waits for the heartbeat timeout of 60 ms";
  });
}

// A firewall on node a rejects the datagrams from node b, while those from node a still arrive.
TEST(RoleTransition, RefusalsOfANodeThatIsHeardStartNoTakeover) {
  at_each_step(two_nodes(), [](sim_group& group, int step) {
    const auto refuse_for = [&group](duration length) {
      for (duration passed{}; passed < length; passed += 5ms) {
        group.send("b", peer_connection_refused{node_id_of("a")});
        group.sim().run_for(5ms);
      }
    };
    const auto claims = group.log_count("role=candidate");
    group.sim().run_for(step * 500us);
    refuse_for(100ms);
    // A late heartbeat is no more suspect than without the firewall.
    group.sim().node("a").pause();
    refuse_for(25ms);
    group.sim().node("a").resume();
    refuse_for(100ms);
    EXPECT_EQ(group.log_count("role=candidate"), claims);
    EXPECT_EQ(group.holder(), "a");
  });
}

// Node b misses the heartbeats of a and becomes a candidate. When the heartbeats arrive again, b
// withdraws the candidacy, and receives a handover from a at about the same time.
TEST(RoleTransition, WithdrawingCandidateAcceptsHandover) {
  auto options = two_nodes();
  // Fencing never completes.
  options.fence = [](const auto&, const caf::actor&, const fence_callback&) {};
  at_each_step(options, [](sim_group& group, int step) {
    const auto send_handover = [&group] {
      group.send_in_step(
          "b", make_frame<message::Handover>(
                   {0, {node_id_of("a"), replica_key("vip")}, replica_key("vip"), epoch{9}},
                   [](message::Handover::Builder to) { to.setGraceful(true); }, 16));
    };
    group.sim().network().cut("a", "b");
    ASSERT_TRUE(group.sim().run_until([&] { return group.log_count("b is fencing a") > 0; }, 1s));
    group.at_step("b", step, send_handover);
    group.sim().network().heal();
    EXPECT_TRUE(group.settles("b"));
  });
}

// Five nodes use a lease. Node b is shut down while taking over from the crashed node a. Another
// node must become active.
TEST(RoleTransition, ShutdownDuringTakeoverDoesNotBlockOtherNodes) {
  at_each_step({.nodes = {"a", "b", "c", "d", "e"},
                .seed = test_seed(),
                .safety = safety::lease,
                .priorities = {{"a", 150}, {"b", 120}, {"c", 110}}},
               [](sim_group& group, int step) {
                 const auto claims = group.log_count("role=candidate");
                 group.at_step(
                     "b", step,
                     [&] {
                       caf::anon_send_exit(group.sim().node("b").root(),
                                           caf::exit_reason::user_shutdown);
                     },
                     [&group, claims] { return group.log_count("role=candidate") > claims; });
                 group.sim().node("a").crash();
                 EXPECT_TRUE(group.settles());
                 EXPECT_TRUE(vip_overlaps(group.tracker()).empty());
               });
}

}  // namespace
}  // namespace understudy::test::role_transitions
