// A request reaches two owners one after another. The second must find what the first did with it.
#include "tests/leaderless/cluster_fixture.hpp"
#include "tests/testkit/simulated_kv.hpp"

namespace understudy {
namespace {

using namespace std::chrono_literals;

// a's answers to d are lost, so d asks b. The DEL had found nothing, and must not take the SET.
TEST(LeaderlessRepeated, AWriteThatChangedNothingIsNotExecutedAgain) {
  for_each_seed(1, 10, [](std::uint64_t seed) {
    simulated_cluster cluster{owners(4, seed), kv::make_service};
    ASSERT_TRUE(owners_begin(cluster));
    ASSERT_EQ(run_command(cluster, "d", {"SET", "up", "1"}), "OK");
    cluster.advance(500ms);
    cluster.network().cut("a", "d");
    auto erase = begin_command(cluster, "d", {"DEL", "k"});
    cluster.advance(10ms);
    auto set = begin_command(cluster, "d", {"SET", "k", "1"});
    cluster.advance(30ms);
    cluster.node("a").kill();
    ASSERT_TRUE(cluster.advance_until([&] { return erase.done() && set.done(); }, 5s));
    EXPECT_EQ(erase.reply().getInteger(), 0);
    EXPECT_EQ(run_command(cluster, "d", {"GET", "k"}), "1");
  });
}

/// a executes the pipeline, its answers to d are lost, and it dies: d asks b.
template <class Reply>
auto asked_again(simulated_cluster& cluster,
                 const std::vector<simulated_client::request_builder>& pipeline) {
  cluster.network().cut("a", "d");
  const auto calls = cluster.client_at("d").pipeline<Reply>(pipeline);
  cluster.advance(30ms);
  cluster.node("a").kill();
  const auto ended = [&] { return std::ranges::all_of(calls, &simulated_call<Reply>::completed); };
  EXPECT_TRUE(cluster.advance_until(ended, 10s));
  return calls;
}

TEST(LeaderlessRepeated, AReadDoesNotShowALaterWriteOfItsPipeline) {
  simulated_cluster cluster{owners(4, test_seed()), kv::make_service};
  ASSERT_TRUE(owners_begin(cluster));
  ASSERT_EQ(run_command(cluster, "d", {"SET", "k", "old"}), "OK");
  cluster.advance(500ms);
  const auto calls = asked_again<kv::Reply>(
      cluster, {command_of({"GET", "k"}, true), command_of({"SET", "k", "new"})});
  EXPECT_EQ(reply_of(calls[0]), "old");
  EXPECT_EQ(reply_of(calls[1]), "OK");
}

// a refuses to take from an empty counter, and then adds to it. b must not take what was added.
TEST(LeaderlessRepeated, ARequestThatItsPipelineHasPassedIsUnknown) {
  const auto stock = [] {
    understudy::service s{"stock"};
    s.on<counter::Add, counter::Total>(
        [](counter::Add::Reader add) { return add.getName(); },
        [](record<counter::Total>& total, counter::Add::Reader add, counter::Total::Builder) {
          if (add.getAmount() < 0 && total.read().getValue() == 0)
            throw std::runtime_error{"empty"};
          total.edit().setValue(total.read().getValue() + add.getAmount());
        });
    return s;
  };
  const auto adding = [](std::int64_t amount) -> simulated_client::request_builder {
    return [amount](message::Request::Builder to) {
      to.setType(capnp::typeId<counter::Add>());
      to.getBody().initAs<counter::Add>().setAmount(amount);
    };
  };
  simulated_cluster cluster{owners(4, test_seed()), std::function<service()>{stock}};
  ASSERT_TRUE(owners_begin(cluster));
  add_now(cluster, "d", "up");
  cluster.advance(500ms);
  const auto calls = asked_again<counter::Total>(cluster, {adding(-1), adding(1)});
  EXPECT_EQ(calls[0].outcome(), outcome_kind::unknown);
  EXPECT_TRUE(calls[1].done());
}

// a was away for longer than the logs reach back. The records that it gets do not say which
// requests made them, so it leaves those that are under way to b.
TEST(LeaderlessRepeated, AnOwnerThatTookAllRecordsLeavesNoRequestUnknown) {
  for_each_seed(1, 3, [](std::uint64_t seed) {
    simulated_cluster cluster{owners(4, seed), counter_service};
    ASSERT_TRUE(owners_begin(cluster));
    add_now(cluster, "d", "x");
    cluster.node("a").kill();
    for (int i = 0; i < 100; ++i) add_at_last(cluster, "d", std::string(20'000, 'n'));
    for (const auto* node : {"b", "c"}) cluster.node(node).disk().set_slowdown(100);
    std::vector<simulated_call<counter::Total>> calls;
    const auto until = cluster.now() + 2500ms;
    cluster.run_every(500us, [&] {
      calls.push_back(add(cluster, "d", "x"));
      return cluster.now() < until;
    });
    cluster.node("a").start();
    ASSERT_TRUE(cluster.advance_until([&] { return leads(cluster, "a"); }, 1500ms));
    EXPECT_TRUE(told(cluster, "a installed a snapshot"));
    cluster.advance(3s);
    for (const auto& each : calls) ASSERT_TRUE(each.done()) << each.error_message();
    EXPECT_EQ(value_at(cluster, "d", "x"), 1 + std::ssize(calls));
  });
}

// b starts, and reaches c before it reaches a. Only a executes what b's clients ask meanwhile.
TEST(LeaderlessRepeated, ANodeThatStartsWaitsForTheFirstOwner) {
  for_each_seed(1, 10, [](std::uint64_t seed) {
    simulated_cluster cluster{owners(3, seed), counter_service};
    ASSERT_TRUE(owners_begin(cluster));
    cluster.node("b").kill();
    cluster.network().split({"a"}, {"b"});
    cluster.node("b").start();
    auto call = add(cluster, "b", "x");
    cluster.advance(200ms);
    EXPECT_EQ(value_at(cluster, "a", "x"), 0);
    cluster.network().heal();
    ASSERT_TRUE(cluster.advance_until([&] { return call.done(); }, 1s));
    EXPECT_EQ(value_at(cluster, "a", "x"), 1);
  });
}

// a is back, and d hears it late. So d asks b first, and then a on a slow link. b must leave the
// request to a, however long that takes.
TEST(LeaderlessRepeated, AnOwnerDropsWhatItsClientHasTakenElsewhere) {
  simulated_cluster cluster{owners(4, 1), counter_service};
  ASSERT_TRUE(owners_begin(cluster));
  cluster.advance(500ms);
  cluster.node("a").kill();
  add_now(cluster, "d", "up");
  cluster.advance(1s);
  cluster.network().clog("a", "d", 500ms);
  cluster.node("a").start();
  cluster.advance(490ms);
  auto call = add(cluster, "d", "x");
  cluster.network().clog("d", "a", 250ms);
  cluster.advance(200ms);
  EXPECT_EQ(value_at(cluster, "a", "x"), 0);
  ASSERT_TRUE(cluster.advance_until([&] { return call.done(); }, 2s));
  EXPECT_EQ(value_at(cluster, "a", "x"), 1);
}

}  // namespace
}  // namespace understudy
