// News that comes at any moment, also when one role has ended and the next has not begun: each case
// runs once for each step of the actors at which it may come.
#include "tests/active_passive/sim_group.hpp"

#include <gtest/gtest.h>

#include "messages/active_passive.capnp.h"

namespace understudy::test {
namespace {

using namespace std::chrono_literals;
using namespace understudy::active_passive;

/// More than the actors of a node take from one role to the next.
constexpr int steps = 40;

/// A group in which a is active, for each step.
void at_each_step(const sim_group_options& how,
                  const std::function<void(sim_group&, int step)>& with) {
  for (int step = 0; step < steps && !::testing::Test::HasFailure(); ++step) {
    SCOPED_TRACE("step " + std::to_string(step));
    sim_group group{how};
    ASSERT_TRUE(group.settles("a"));
    with(group, step);
    if (::testing::Test::HasFailure()) ADD_FAILURE() << group.sim().timeline().text();
  }
}

sim_group_options two() {
  return {.seed = test_seed(), .priorities = {{"a", 150}}};
}

// b is asked to stand aside, and at once not any more.
TEST(ActivePassiveNews, ACheckThatSoonSucceedsAgainLeavesNobodyAside) {
  at_each_step(two(), [](sim_group& group, int step) {
    group.at_step("b", step, [&] { group.tell_now("b", health_changed{}); });
    group.tell("b", health_changed{"web: no result yet"});
    group.sim().node("a").crash();
    EXPECT_TRUE(group.settles("b"));
  });
}

TEST(ActivePassiveNews, MaintenanceThatSoonEndsLeavesNobodyAside) {
  at_each_step(two(), [](sim_group& group, int step) {
    group.at_step("b", step, [&] { group.tell_now("b", maintenance_changed{false}); });
    group.tell("b", maintenance_changed{true});
    group.sim().node("a").crash();
    EXPECT_TRUE(group.settles("b"));
  });
}

TEST(ActivePassiveNews, ALinkThatIsSoonBackLeavesNobodyAside) {
  at_each_step(two(), [](sim_group& group, int step) {
    for (const std::string node : {"a", "b"}) {
      group.at_step(node, step, [&group, node] {
        group.board().inject_event(node, {vip_event_kind::link_up, "e0 is up"});
      });
      group.sim().node(node).call([&] {
        group.board().inject_event(node, {vip_event_kind::link_down, "e0 is down"});
      });
      EXPECT_TRUE(group.settles());
    }
    group.sim().node(group.holder()).crash();
    EXPECT_TRUE(group.settles());
  });
}

// Something else than the group says who is active.
TEST(ActivePassiveNews, AChoiceThatSoonComesBackIsFollowed) {
  for (int step = 0; step < steps && !HasFailure(); ++step) {
    SCOPED_TRACE("step " + std::to_string(step));
    sim_group group{{.seed = test_seed(), .chosen_by = "the test"}};
    group.sim().run_for(1s);
    group.tell("a", selection_changed{{true, "it is chosen"}});
    ASSERT_TRUE(group.settles("a"));
    group.at_step("a", step, [&] {
      group.tell_now("a", selection_changed{{true, "it is again"}});
    });
    group.tell("a", selection_changed{{false, "b is chosen"}});
    EXPECT_TRUE(group.settles("a"));
  }
}

// {a, b, c}: c was active and is gone, a takes over, and an operator wants another to be active.
TEST(ActivePassiveNews, WhoIsAboutToBeActiveHandsOverWhenAskedTo) {
  at_each_step(
      {.nodes = {"a", "b", "c"}, .seed = test_seed(), .priorities = {{"a", 150}, {"b", 120}}},
      [](sim_group& group, int step) {
        group.tell("a", handover_command{});
        ASSERT_TRUE(group.settles("b"));
        const auto claims = group.said("role=claimant");
        group.at_step(
            "a", step, [&] { group.tell_now("a", handover_command{}); },
            [&group, claims] { return group.said("role=claimant") > claims; });
        group.sim().node("b").crash();
        EXPECT_TRUE(group.settles("c"));
      });
}

// a's process is gone, which its machine says once, while b comes back from aside.
TEST(ActivePassiveNews, ThatNobodyListensAtTheActiveIsHeard) {
  at_each_step(two(), [](sim_group& group, int step) {
    group.tell("b", health_changed{"web: connection refused"});
    group.sim().run_for(1s);
    group.sim().node("a").kill();
    group.sim().run_for(5ms);
    const auto a = node_id_of("a");
    bool told = false;
    group.at_step("b", step, [&] {
      group.tell_now("b", peer_connection_refused{a});
      told = true;
    });
    group.tell("b", health_changed{});
    ASSERT_TRUE(group.sim().run_until([&] { return told; }, 1s));
    EXPECT_TRUE(group.sim().run_until([&] { return group.said("b is active") > 0; }, 25ms))
        << "without it, b waits for 60 ms of silence";
  });
}

// {a, b}: b did not hear a for a while and claims; now it hears a, which hands over to it.
TEST(ActivePassiveNews, AHandOverToOneThatGivesUpItsClaimIsTaken) {
  auto how = two();
  how.fence = [](const auto&, const caf::actor&, const fence_callback&) {};  // takes for ever
  at_each_step(how, [](sim_group& group, int step) {
    const auto hand_over = [&group] {
      group.tell_now("b",
                     make_frame<message::Handover>(
                         {0, {node_id_of("a"), replica_key("vip")}, replica_key("vip"), epoch{9}},
                         [](message::Handover::Builder to) { to.setGraceful(true); }, 16));
    };
    group.sim().network().cut("a", "b");
    ASSERT_TRUE(group.sim().run_until([&] { return group.said("b has a fenced") > 0; }, 1s));
    group.at_step("b", step, hand_over);
    group.sim().network().heal();
    EXPECT_TRUE(group.settles("b"));
  });
}

// {a, b, c, d, e} with a lease: b takes over from a, and is told to stop meanwhile.
TEST(ActivePassiveNews, WhoStopsWhileItTakesOverLeavesNobodyWaiting) {
  at_each_step({.nodes = {"a", "b", "c", "d", "e"},
                .seed = test_seed(),
                .safety = safety::lease,
                .priorities = {{"a", 150}, {"b", 120}, {"c", 110}}},
               [](sim_group& group, int step) {
                 const auto claims = group.said("role=claimant");
                 group.at_step(
                     "b", step,
                     [&] {
                       caf::anon_send_exit(group.sim().node("b").root(),
                                           caf::exit_reason::user_shutdown);
                     },
                     [&group, claims] { return group.said("role=claimant") > claims; });
                 group.sim().node("a").crash();
                 EXPECT_TRUE(group.settles());
                 EXPECT_TRUE(group.board().overlaps().empty());
               });
}

}  // namespace
}  // namespace understudy::test
