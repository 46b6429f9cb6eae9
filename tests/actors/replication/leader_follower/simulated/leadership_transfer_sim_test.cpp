// Tests leadership transfer and election priorities in a simulated cluster.
#include "runtime/simulation/gtest.hpp"
#include "tests/actors/replication/leader_follower/simulated/sim_cluster.hpp"
#include "tests/actors/replication/leader_follower/status_request.hpp"

#include <gtest/gtest.h>

#include "tests/support/record_counter.capnp.h"

namespace understudy::test {

using namespace raft;
namespace {

using namespace std::chrono_literals;

// In async mode, the followers have just missed some acknowledged entries. The transfer target must
// receive all these entries before taking over.
TEST(LeadershipTransfer, LosesNoAsyncAcknowledgedWrite) {
  for (std::uint64_t seed = 1; seed <= 20; ++seed) {
    sim_cluster run{{.seed = seed}, small_segments(), {.mode = acknowledgement::async}};
    run.observe_truncations();
    ASSERT_TRUE(run.wait_for_leader(2s));
    run.work().interval = 5ms;
    run.start_clients();
    run.sim().run_for(500ms);
    run.sim().network().set_delay(5ms, 10ms);
    const auto from = run.leader();
    for (const auto& name : run.sim().nodes())
      if (name != from) run.sim().network().cut_for(from, name, 30ms);
    run.sim().run_for(35ms);
    const std::string to = from == "a" ? "b" : "a";
    run.cluster().request_leadership_transfer(to);
    EXPECT_TRUE(run.cluster().advance_until([&] { return run.leader() == to; }, 2s))
        << "seed " << seed;
    run.sim().run_for(500ms);
    run.finish();
    EXPECT_EQ(run.truncations().truncated_count(), 0u) << "seed " << seed;
    EXPECT_GT(run.sim().coverage().count(coverage_point::replied_before_commit), 0u);
  }
}

/// Rejects every request, after as many milliseconds as its amount says.
service rejecting() {
  service rejecter{"counter"};
  rejecter.on<counter::Add, counter::Total>(
      [](counter::Add::Reader add) { return add.getName(); },
      [](record<counter::Total>& total, counter::Add::Reader add, counter::Total::Builder) {
        simulate_work(add.getAmount() * 1ms);
        if (total.read().getValue() == 0) throw rejected{"never"};
      });
  return rejecter;
}

// A rejection that has read a record waits until a majority has confirmed the leadership. If the
// old leader dropped that reply, the client could not rule out that the request has been executed,
// and would report it as unknown after the whole timeout.
TEST(LeadershipTransfer, LetsTheOldLeaderSendItsRejections) {
  for (std::uint64_t seed = 1; seed <= 20; ++seed) {
    simulated_cluster cluster{{.nodes = 5, .seed = seed}, rejecting};
    cluster.world().network().set_delay(1ms, 10ms);
    cluster.advance(2s);
    const auto from = cluster.leader();
    auto& client = cluster.client_at(from);
    ASSERT_TRUE((client.call<counter::Add, counter::Total>([](auto) {}).wait().rejected()));
    const auto call = client.call<counter::Add, counter::Total>([](auto) {});
    cluster.advance(10us);
    cluster.request_leadership_transfer(from == "a" ? "b" : "a");
    ASSERT_EQ(call.wait().error_message(), "never") << "seed " << seed;
    EXPECT_TRUE(cluster.advance_until([&] { return cluster.leader() != from; }, 1s));
  }
}

// Without a redirect, the client could not rule out that the old leader executes the request.
TEST(LeadershipTransfer, RedirectsTheRequestsThatWaitForTheirTurn) {
  for (std::uint64_t seed = 1; seed <= 10; ++seed) {
    simulated_cluster cluster{{.nodes = 3, .seed = seed}, rejecting};
    cluster.advance(2s);
    const auto from = cluster.leader();
    const auto* to = from == "a" ? "b" : "a";
    const auto call = [&](std::int64_t millis) {
      return cluster.client_at(to).call<counter::Add, counter::Total>(
          [millis](auto add) { add.setAmount(millis); });
    };
    ASSERT_TRUE(call(0).wait().rejected());
    const auto slow = call(40);
    cluster.advance(5ms);
    const auto waiting = call(0);
    cluster.advance(35ms + seed * 200us);
    cluster.request_leadership_transfer(to);
    EXPECT_EQ(slow.wait().error_message(), "never") << "seed " << seed;
    EXPECT_EQ(waiting.wait().error_message(), "never") << "seed " << seed;
  }
}

TEST(MemberStatus, ReportsPriorityOfEachMember) {
  sim_cluster run{{.seed = test_seed(), .priorities = {{"a", 2}, {"b", 100}}}};
  ASSERT_TRUE(run.wait_for_leader(2s));
  auto answer = std::make_shared<std::optional<frame>>();
  run.sim().node("a").spawn([&](caf::actor_system& system, const node_ptr& context) -> caf::actor {
    return system.spawn<status_request>(context, answer);
  });
  ASSERT_TRUE(run.sim().run_until([&] { return answer->has_value(); }, 1s));
  opened_frame opened{**answer};
  std::map<std::string, unsigned> reported;
  for (auto member : opened.body<message::ServiceStatus>().getMembers())
    reported.emplace(member.getName(), member.getPriority());
  EXPECT_EQ(reported, (std::map<std::string, unsigned>{{"a", 2}, {"b", 100}, {"c", 1}}));
}

}  // namespace
}  // namespace understudy::test
