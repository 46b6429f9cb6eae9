// Any owner may go at any time. Its requests go on at the next one, and each is executed once.
#include "runtime/simulation/ports/sim_disk.hpp"
#include "tests/leaderless/cluster_fixture.hpp"
#include "tests/testkit/simulated_kv.hpp"

namespace understudy {
namespace {

using namespace std::chrono_literals;

/// Clients on some nodes that add to one counter and note what became of it.
class adders {
 public:
  adders(simulated_cluster& cluster, std::vector<std::string> at)
      : cluster_(cluster), at_(std::move(at)) {
    cluster.run_every(5ms, [this] {
      for (const auto& node : at_)
        if (!over_) calls_.push_back(add(cluster_, node, "x"));
      return !over_;
    });
  }
  void end() {
    over_ = true;
    ASSERT_TRUE(cluster_.advance_until(
        [&] { return std::ranges::all_of(calls_, [](auto& each) { return each.completed(); }); },
        15s));
  }
  std::int64_t asked() const { return std::ssize(calls_); }
  std::int64_t done() const {
    return std::ranges::count_if(calls_, [](const auto& each) { return each.done(); });
  }
  std::int64_t unknown() const {
    return std::ranges::count(calls_, outcome_kind::unknown,
                              [](const auto& each) { return each.outcome(); });
  }
  /// Of the first that was not.
  std::string why_not() const {
    for (const auto& each : calls_)
      if (!each.done()) return each.error_message();
    return "all were";
  }

 private:
  simulated_cluster& cluster_;
  std::vector<std::string> at_;
  std::vector<simulated_call<counter::Total>> calls_;
  bool over_ = false;
};

enum class death : unsigned char { kill, power_loss, in_order };

void go_and_come_back(simulated_cluster& cluster, const std::string& node, death how) {
  if (how == death::kill) cluster.node(node).kill();
  if (how == death::power_loss) cluster.node(node).crash();
  if (how == death::in_order) {
    ASSERT_TRUE(cluster.node(node).stop());
  }
  cluster.advance(700ms);
  cluster.node(node).start();
  ASSERT_TRUE(owners_begin(cluster));
  cluster.advance(300ms);
}

// Each owner in turn goes and comes back, while clients on the nodes that stay ask for more.
TEST(LeaderlessFailover, EveryRequestIsDoneOnceWhoeverGoes) {
  for (const auto how : {death::kill, death::power_loss, death::in_order})
    for_each_seed(1, 20, [how](std::uint64_t seed) {
      simulated_cluster cluster{owners(5, seed), counter_service};
      ASSERT_TRUE(owners_begin(cluster));
      adders clients{cluster, {"d", "e"}};
      cluster.advance(100ms + seed * 1ms);
      for (const auto* node : {"a", "b", "c", "a"}) go_and_come_back(cluster, node, how);
      clients.end();
      EXPECT_EQ(clients.done(), clients.asked()) << clients.why_not();
      EXPECT_EQ(value_at(cluster, "e", "x"), clients.done());
      EXPECT_TRUE(agree(cluster));
      // Taking back what nobody else had is no reason to doubt the disk.
      EXPECT_FALSE(told(cluster, "may have lost durable entries"));
    });
}

// All lose power at once, and one disk alone may have a request whose client asks again. It is
// found there, whichever owner begins first.
TEST(LeaderlessFailover, AskedAgainAfterAPowerLossOfAllItIsDoneOnce) {
  for_each_seed(1, 60, [](std::uint64_t seed) {
    simulated_cluster cluster{owners(4, seed), counter_service};
    ASSERT_TRUE(owners_begin(cluster));
    std::vector<simulated_call<counter::Total>> calls;
    cluster.run_every(1ms, [&] {
      calls.push_back(add(cluster, "d", std::to_string(calls.size())));
      return calls.size() < 40;
    });
    cluster.advance(20ms + seed * 137us);
    for (const auto* node : {"a", "b", "c"}) cluster.node(node).crash();
    for (const auto* node : {"a", "b", "c"}) {
      cluster.advance(seed % 7 * 1ms);
      cluster.node(node).start();
    }
    ASSERT_TRUE(owners_begin(cluster));
    ASSERT_TRUE(cluster.advance_until(
        [&] {
          return std::ranges::all_of(calls, [](const auto& each) { return each.completed(); });
        },
        10s));
    for (std::size_t i = 0; i < calls.size(); ++i) {
      const auto value = value_at(cluster, "d", std::to_string(i));
      if (calls[i].done())
        EXPECT_EQ(value, 1) << i;
      else  // no third owner gets what two had when they died
        EXPECT_TRUE(value <= 1 &&
                    calls[i].error_message().find("2 nodes failed while holding the request") !=
                        std::string::npos)
            << i << ": " << value << ", " << calls[i].error_message();
    }
  });
}

// a is killed with entries that nobody else has, and is back at once. It takes them back, and with
// them whatever its log got after them. So until then it counts for no majority: c is slow, and b
// dies right after it has answered.
TEST(LeaderlessFailover, AnOwnerThatMayTakeBackEntriesCountsForNoMajority) {
  for_each_seed(1, 60, [](std::uint64_t seed) {
    simulated_cluster cluster{owners(4, seed), counter_service};
    ASSERT_TRUE(owners_begin(cluster));
    std::vector<simulated_call<counter::Total>> calls;
    cluster.run_every(1ms, [&] {
      calls.push_back(add(cluster, "d", std::to_string(calls.size())));
      return cluster.node("b").running();
    });
    cluster.advance(20ms + seed * 173us);
    cluster.node("c").disk().set_slowdown(50);
    cluster.node("a").kill();
    cluster.node("a").start();
    cluster.advance(20ms + seed % 20 * 7ms);
    cluster.node("b").crash();
    cluster.node("c").disk().heal();
    ASSERT_TRUE(cluster.advance_until(
        [&] {
          return std::ranges::all_of(calls, [](const auto& each) { return each.completed(); });
        },
        10s));
    for (std::size_t i = 0; i < calls.size(); ++i) {
      if (!calls[i].done()) continue;
      EXPECT_EQ(value_at(cluster, "d", std::to_string(i)), 1) << i;
    }
  });
}

// What a had under way goes to b at once: nobody waits until a is silent for long.
TEST(LeaderlessFailover, AnOwnerThatStopsInOrderDelaysNobody) {
  for_each_seed(1, 20, [](std::uint64_t seed) {
    simulated_cluster cluster{owners(3, seed), counter_service};
    ASSERT_TRUE(owners_begin(cluster));
    add_now(cluster, "b", "x");
    cluster.advance(100ms);  // right after the start who executes changes twice
    cluster.node("a").request_stop();
    for (int i = 0; i < 100; ++i) {
      const auto begin = cluster.now();
      add_now(cluster, "b", "x");
      ASSERT_LT(cluster.now() - begin, 100ms) << "request " << i;
      cluster.advance(2ms);
    }
  });
}

// b has a's last entry, and c does not. If b died next, c would execute that request again.
TEST(LeaderlessFailover, AnOwnerThatStopsInOrderWaitsUntilAllHaveItsEntries) {
  simulated_cluster cluster{owners(3, test_seed()), counter_service};
  ASSERT_TRUE(owners_begin(cluster));
  add_now(cluster, "a", "x");
  cluster.advance(500ms);
  cluster.node("c").disk().hang();
  add_now(cluster, "a", "x");
  cluster.node("a").request_stop();
  const auto stopped = [&] { return !cluster.node("a").running(); };
  EXPECT_FALSE(cluster.advance_until(stopped, 300ms));
  cluster.node("c").disk().unhang();
  EXPECT_TRUE(cluster.advance_until(stopped, 300ms));
}

// For clients of other nodes a dead owner, whose port refuses connections, costs a moment, and a
// hung one a few heartbeats.
TEST(LeaderlessFailover, TheNextOwnerGoesOnWithinAFewHeartbeats) {
  for_each_seed(1, 20, [](std::uint64_t seed) {
    simulated_cluster cluster{owners(3, seed), counter_service};
    ASSERT_TRUE(owners_begin(cluster));
    add_now(cluster, "b", "x");
    cluster.advance(1s + seed * 3ms);
    cluster.node("a").pause();
    const auto begin = cluster.now();
    for (const auto* node : {"b", "c"}) add_now(cluster, node, "x");
    EXPECT_LT(cluster.now() - begin, 150ms);
  });
}

// a and b hang in turn, and at times together. Their clients' requests go from one to the other and
// back, which is no reason to give any of them up. While one owner is left, it may refuse.
TEST(LeaderlessFailover, OwnersThatHangInTurnLeaveNoRequestOpen) {
  for_each_seed(1, 20, [](std::uint64_t seed) {
    simulated_cluster cluster{owners(3, seed), counter_service};
    ASSERT_TRUE(owners_begin(cluster));
    adders clients{cluster, {"a", "b", "c"}};
    cluster.advance(100ms + seed * 1ms);
    for (int i = 0; i < 4; ++i) {
      for (const auto* node : {"a", "b"}) {
        cluster.node(node).pause();
        cluster.advance(200ms);
      }
      for (const auto* node : {"a", "b"}) {
        cluster.node(node).resume();
        cluster.advance(150ms);
      }
    }
    const auto healed = cluster.now();
    clients.end();
    EXPECT_LT(cluster.now() - healed, 2s);
    EXPECT_EQ(clients.unknown(), 0) << clients.why_not();
    EXPECT_GE(value_at(cluster, "c", "x"), clients.done()) << "two may execute one, and lose none";
  });
}

// a stands still with a write that b then executes, as all later ones. When a wakes, it finds the
// answers to its old question, which know nothing of all that.
TEST(LeaderlessFailover, AnOwnerThatWakesUndoesNoLaterWrite) {
  for_each_seed(1, 40, [](std::uint64_t seed) {
    simulated_cluster cluster{owners(3, seed), kv::make_service};
    ASSERT_TRUE(owners_begin(cluster));
    ASSERT_EQ(run_command(cluster, "c", {"SET", "k", "0"}), "OK");
    cluster.advance(1s);
    auto first = begin_command(cluster, "c", {"SET", "k", "1"});
    cluster.advance(seed * 50us);
    cluster.node("a").pause();
    ASSERT_TRUE(cluster.advance_until([&] { return first.completed(); }, 10s));
    for (int i = 2; i < 20; ++i)
      ASSERT_EQ(run_command(cluster, "c", {"SET", "k", std::to_string(i)}), "OK");
    cluster.node("a").resume();
    cluster.advance(1s);
    EXPECT_EQ(run_command(cluster, "c", {"GET", "k"}), "19");
  });
}

// a executes for all, and is back after a while: nothing that it had answered is executed again,
// and what it did not answer is executed by b.
TEST(LeaderlessFailover, AHungOwnerDelaysRequestsAndLosesNone) {
  for_each_seed(1, 20, [](std::uint64_t seed) {
    simulated_cluster cluster{owners(3, seed), counter_service};
    ASSERT_TRUE(owners_begin(cluster));
    adders clients{cluster, {"b", "c"}};
    cluster.advance(100ms + seed * 1ms);
    cluster.node("a").pause();
    cluster.advance(2s);
    cluster.node("a").resume();
    cluster.advance(1s);
    clients.end();
    EXPECT_EQ(clients.done(), clients.asked()) << clients.why_not();
    ASSERT_TRUE(agree(cluster));
    EXPECT_GE(value_at(cluster, "a", "x"), clients.done());
  });
}

// A request under a name of its client's (Idempotency-Key) is known to every node that has its
// entry, also after a restart.
TEST(LeaderlessFailover, ANamedRequestIsExecutedOnceWhicheverNodeIsAsked) {
  simulated_cluster cluster{owners(3, test_seed()), counter_service};
  ASSERT_TRUE(owners_begin(cluster));
  const auto named = [&](const std::string& node) {
    auto call = add(cluster, node, "n", 1, {.idempotency_key = 7});
    EXPECT_TRUE(cluster.advance_until([&] { return call.completed(); }, 10s));
    EXPECT_TRUE(call.done()) << call.error_message();
    return call.done() ? call.reply().getValue() : 0;
  };
  EXPECT_EQ(named("a"), 1);
  EXPECT_EQ(named("c"), 1);
  cluster.node("a").crash();
  EXPECT_EQ(named("b"), 1);
  cluster.node("b").restart();
  cluster.node("a").start();
  ASSERT_TRUE(owners_begin(cluster));
  EXPECT_EQ(named("a"), 1);
}

// b's disk goes back to before x was written. a and c know that it had x.
TEST(LeaderlessDisks, AnOwnerWithAnOlderDiskCountsOnceItHasCaughtUp) {
  int noticed = 0;
  for_each_seed(1, 20, [&noticed](std::uint64_t seed) {
    simulated_cluster cluster{owners(3, seed), counter_service};
    ASSERT_TRUE(owners_begin(cluster));
    add_now(cluster, "a", "before");
    ASSERT_TRUE(agree(cluster));
    const auto then = cluster.node("b").disk().back_up();
    add_now(cluster, "a", "x");
    ASSERT_TRUE(agree(cluster));
    cluster.advance(200ms);  // b says that its disk has x
    cluster.node("b").crash();

    cluster.node("b").disk().restore(then, false);
    cluster.network().isolate({"b"});
    cluster.node("b").start();
    cluster.advance(1s);
    cluster.network().heal();
    cluster.advance(1s);  // it hears what it had, and catches up

    ASSERT_TRUE(owners_begin(cluster));
    ASSERT_TRUE(agree(cluster));
    cluster.node("a").crash();
    EXPECT_EQ(value_at(cluster, "b", "x"), 1);
    noticed += told(cluster, "b may have lost durable entries") ? 1 : 0;
  });
  EXPECT_GT(noticed, 10) << "it may have caught up before it hears so, but seldom";
}

// c never heard what b had confirmed, so nobody but the files can tell that b's are of an earlier
// time. Both would go on without x, and a would give it up when it comes back.
TEST(LeaderlessDisks, FilesThatWereCopiedBackCountAsALostDisk) {
  for_each_seed(1, 20, [](std::uint64_t seed) {
    simulated_cluster cluster{owners(3, seed), counter_service};
    ASSERT_TRUE(owners_begin(cluster));
    add_now(cluster, "a", "before");
    ASSERT_TRUE(agree(cluster));
    cluster.network().isolate({"c"});
    const auto then = cluster.node("b").disk().back_up();
    add_now(cluster, "a", "x");
    for (const auto* each : {"a", "b"}) cluster.node(each).crash();
    cluster.node("b").disk().restore(then, true);
    cluster.network().heal();
    cluster.node("b").start();
    cluster.advance(2s);
    EXPECT_FALSE(leads(cluster, "b")) << "only a can tell what b had";
    cluster.node("a").start();
    ASSERT_TRUE(owners_begin(cluster));
    ASSERT_TRUE(agree(cluster));
    cluster.advance(50ms);  // c hears that the others take requests
    EXPECT_EQ(value_at(cluster, "c", "x"), 1);
  });
}

// b and c have the entry in memory, and say so whenever they are asked. Only disks count.
TEST(LeaderlessDisks, NothingIsAcknowledgedThatOnlyOneDiskHas) {
  simulated_cluster cluster{owners(3, test_seed()), counter_service};
  ASSERT_TRUE(owners_begin(cluster));
  for (const auto* node : {"b", "c"}) cluster.node(node).disk().hang();
  auto write = add(cluster, "a", "x");
  cluster.advance(500ms);
  auto read = cluster.client_at("a").call<counter::Get, counter::Total>(
      [](counter::Get::Builder to) { to.setName("x"); });
  cluster.advance(500ms);
  EXPECT_FALSE(write.completed() || read.completed());
  for (const auto* node : {"b", "c"}) cluster.node(node).disk().unhang();
  EXPECT_TRUE(cluster.advance_until([&] { return write.done() && read.done(); }, 1s));
}

// What only they had is gone, and nobody can tell what that was: an event says that it may be so.
TEST(LeaderlessDisks, AnEventTellsOfALostMajority) {
  simulated_cluster cluster{owners(3, 1), counter_service};
  ASSERT_TRUE(owners_begin(cluster));
  EXPECT_FALSE(told(cluster, "a majority of the disks")) << "all are new";
  add_now(cluster, "a", "x");
  cluster.advance(50ms);  // c has it, too
  for (const auto* each : {"a", "b"}) cluster.node(each).crash();
  for (const auto* each : {"a", "b"}) cluster.node(each).restart_empty();
  ASSERT_TRUE(owners_begin(cluster, 10s));
  EXPECT_TRUE(told(cluster, "a majority of the disks"));
}

// Both others are asked, as either may be the only one that has a write.
TEST(LeaderlessDisks, AnOwnerThatLostItsDiskTakesPartOnceItHasWhatBothOthersHave) {
  for_each_seed(1, 20, [](std::uint64_t seed) {
    simulated_cluster cluster{owners(3, seed), counter_service};
    ASSERT_TRUE(owners_begin(cluster));
    for (int i = 0; i < 10; ++i) add_now(cluster, "a", std::to_string(i));
    ASSERT_TRUE(agree(cluster));
    cluster.node("c").crash();
    cluster.node("b").restart_empty();
    cluster.advance(2s);
    EXPECT_FALSE(leads(cluster, "b")) << "c may have what a lacks";
    cluster.node("c").start();
    ASSERT_TRUE(owners_begin(cluster));
    cluster.node("a").crash();
    for (int i = 0; i < 10; ++i) EXPECT_EQ(value_at(cluster, "b", std::to_string(i)), 1) << i;
  });
}

}  // namespace
}  // namespace understudy
