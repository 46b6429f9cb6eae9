// Tests what one failure costs the other calls of a pool under load.
#include <understudy/testing.hpp>

#include "actors/admin/status/instance_status.hpp"

#include <gmock/gmock.h>

#include "tests/actors/application/plain/plain.capnp.h"

namespace plain::load {
namespace {

namespace us = understudy;
using namespace std::chrono_literals;

/// One call in a hundred asks for this item.
constexpr int bad_item = 99;

enum class fault { none, lost_database, sold_out, exception };
fault present_fault = fault::none;

struct stock : us::entity<Add> {
  using requests = us::list<Add>;
  void on(Add::Reader item) {
    if (item.getAmount() == bad_item) throw us::rejected{"sold out", "out_of_stock"};
  }
};

struct shop : us::actor {
  using requests = us::list<Add, Locate>;
  using idempotent = us::list<Add>;

  us::coroutine<> on(Add::Reader item) {
    if (present_fault == fault::lost_database && node().name == "c")
      throw us::unavailable{"no connection to the database"};
    co_await after(50ms);
    if (present_fault == fault::sold_out)
      (void)(co_await call<Add>(us::ref<stock>{"all"}, item)).reply();
    if (present_fault == fault::exception && item.getAmount() == bad_item)
      throw std::runtime_error{"on purpose"};
    co_await after(50ms);
  }
  us::coroutine<> on(Locate::Reader) { co_await after(2500ms); }
};

/// Takes as long as a call of `shop`, and then makes one. It is listed later, and so stops first.
struct front : us::actor {
  using requests = us::list<Locate>;
  us::coroutine<> on(Locate::Reader) {
    co_await after(2s);
    (void)(co_await call<Locate>(us::ref<shop>{node().name})).reply();
  }
};

class PoolUnderLoad : public testing::Test {
 protected:
  PoolUnderLoad() {
    cluster.allow_failure("on purpose");
    cluster.advance(3s);
  }
  ~PoolUnderLoad() override { present_fault = fault::none; }

  /// Sends 200 calls per second for 10 s, and returns the percentage of the good ones that fail.
  double percent_failed_with(fault chosen) {
    present_fault = chosen;
    std::vector<us::call_result<us::no_reply>> good;
    for (int i = 0; i < 2000; ++i) {
      const auto sent = cluster.client_at("a").call<Add>(
          us::ref<shop>{}, [i](Add::Builder item) { item.setAmount(i % 100); });
      if (i % 100 != bad_item) good.push_back(sent);
      cluster.advance(5ms);
    }
    const auto has_failed = [](const auto& each) { return !each.wait().done(); };
    return 100.0 * static_cast<double>(std::ranges::count_if(good, has_failed)) /
           static_cast<double>(good.size());
  }

  us::simulated_cluster cluster{
      {.seed = us::test_seed()}, us::app_factory{[] {
        return us::app{
            .name = "load",
            .services = {us::service{"depot"}.add<stock>("stock")},
            .actors = {us::on_each_node<shop>("shop"), us::on_each_node<front>("front")}};
      }}};
};

TEST_F(PoolUnderLoad, AvoidsAnUnavailableInstanceAndShowsIt) {
  EXPECT_EQ(percent_failed_with(fault::lost_database), 0);

  capnp::MallocMessageBuilder arena;
  auto status = arena.initRoot<us::message::NodeStatus>();
  status.setNode("a");
  add_instance_status(*cluster.node("a").context(), status);
  auto of_c = arena.getOrphanage().newOrphan<us::message::NodeStatus>();
  of_c.get().setNode("c");
  add_instance_status(*cluster.node("c").context(), of_c.get());
  const auto shows_ejection = [](const us::instance_summary& each) {
    return each.actor == "shop" && each.node == "c" && each.health == "ejected";
  };
  EXPECT_TRUE(std::ranges::any_of(
      us::summarize_instances(cluster.nodes(), {status, of_c.getReader()}), shows_ejection));
}

TEST_F(PoolUnderLoad, LosesNoCallToTheRejectionOfAnother) {
  EXPECT_EQ(percent_failed_with(fault::sold_out), 0);
}

TEST_F(PoolUnderLoad, RepeatsTheCallsThatTheExceptionOfAnotherHasCutOff) {
  EXPECT_LT(percent_failed_with(fault::exception), 1);
}

TEST_F(PoolUnderLoad, DoesNotDrainTheRequestsWhoseCallersHaveGivenUp) {
  cluster.client_at("a").call<Locate>(us::ref<shop>{"b"}, {}, {.timeout = 100ms}).wait();
  cluster.advance(100ms);
  EXPECT_TRUE(cluster.node("b").stop(2s));
}

TEST_F(PoolUnderLoad, LosesNoCallInARollingRestart) {
  std::vector<us::call_result<us::no_reply>> calls;
  std::string entry = "b";
  cluster.run_every(100ms, [&] {
    if (entry.empty()) return false;
    calls.push_back(cluster.client_at(entry).call<Locate>(us::ref<shop>{}));
    calls.push_back(cluster.client_at(entry).call<Locate>(us::ref<front>{}));
    return true;
  });
  for (const auto* name : {"a", "b", "c"}) {
    // The callers live on a node, and must not restart with it.
    entry = std::string{name} == "b" ? "a" : "b";
    cluster.advance(6s);
    ASSERT_TRUE(cluster.node(name).stop(20s));
    cluster.node(name).start();
    cluster.advance(2s);
  }
  entry.clear();
  for (const auto& each : calls) ASSERT_TRUE(each.wait().done()) << each.error_message();
}

/// Needs nearly all of its time to stop.
template <int Number>
struct dawdler : us::actor {
  us::coroutine<> stop() {
    co_await after(4900ms);
    log("has saved its state");
  }
};

TEST(StoppingNode, GivesEachActorItsWholeTimeButDoesNotAddTheTimesUp) {
  us::simulated_cluster cluster{{.seed = us::test_seed()}, us::app_factory{[] {
                                  return us::app{.name = "slow",
                                                 .actors = {us::on_each_node<dawdler<1>>("one"),
                                                            us::on_each_node<dawdler<2>>("two"),
                                                            us::on_each_node<dawdler<3>>("three"),
                                                            us::on_each_node<dawdler<4>>("four")}};
                                }}};
  cluster.advance(3s);
  EXPECT_TRUE(cluster.node("b").stop(11s));
  EXPECT_EQ(cluster.world().timeline().count("has saved its state"), 4u);
}

}  // namespace
}  // namespace plain::load
