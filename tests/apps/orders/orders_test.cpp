// Tests an order alone, and many orders in a simulated cluster with faults.
#include <understudy/alone.hpp>
#include <understudy/testing.hpp>

#include "apps/orders/orders.hpp"

#include <map>

namespace order_shop {
namespace {

using namespace std::chrono_literals;

auto tea(std::uint32_t total) {
  return [total](Place::Builder place) {
    place.setSku("tea");
    place.setCount(1);
    place.setTotal(total);
  };
}

TEST(Order, ReturnsTheStockIfNobodyApprovesInTime) {
  us::alone<order> it{"o-1"};
  const auto stock = it.probe(us::ref<product>{"tea"});
  const auto placed = it.as("ann").call<Place>(tea(5000));
  stock.expect<Reserve>().reply();
  EXPECT_EQ(it.current_step(), "approve");
  EXPECT_TRUE(it.call<Decide>([](auto decide) { decide.setApprove(true); }).forbidden());
  it.advance(24h);
  EXPECT_FALSE(placed.completed());
  stock.expect<Restock>().reply();
  EXPECT_EQ(placed.reply().getOutcome(), Placed::Outcome::DECLINED);
}

TEST(Order, RefundsAChargeWhoseOutcomeIsUnknown) {
  us::alone<order> it{"o-1"};
  const auto bank = it.probe(us::ref<partners>{});
  it.call<Place>(tea(20));
  it.probe(us::ref<product>{"tea"}).expect<Reserve>().reply();
  for (int attempt = 0; attempt < 5; ++attempt) bank.expect<Charge>().fail("timeout");
  EXPECT_EQ(bank.expect<Refund>().request().getOrder(), "o-1");
}

// The bank acts on every attempt, and then loses most of its responses for a third of the orders.
TEST(Orders, ConserveMoneyAndStockUnderFaults) {
  us::sweep({.fault_duration = 4s, .partitions = 2}, 2, [](const us::cluster_options& options) {
    us::simulated_cluster cluster{options, orders};
    std::map<std::string, std::set<std::string>> actions;  // By order.
    const auto outside = cluster.probe(us::ref<partners>{});
    outside.on<Charge>([&](auto charge) {
      const std::string key = charge.request().getOrder();
      actions[key].insert("charge");
      if (std::stoi(key) % 3 == 0) charge.fail("timeout");
    });
    outside.on<Refund>([&](auto in) { actions[in.request().getOrder()].insert("refund"); });
    outside.on<Ship>([&](auto in) { actions[in.request().getOrder()].insert("ship"); });
    const us::ref<product> stock{"tea"};
    ASSERT_TRUE(cluster.client_at("a")
                    .call<Restock>(stock, [](auto in) { in.setCount(30); })
                    .wait()
                    .done());
    cluster.run_every(60ms, [&, count = 0u]() mutable {
      if (const auto& at = cluster.nodes()[++count % 3];
          cluster.node(at).running() && !cluster.node(at).paused())
        cluster.client_at(at).call<Place>(
            us::ref<order>{std::to_string(count / 2 * 2 + count % 2 * 101)}, tea(20));
      return count < 60;
    });
    cluster.run_safety_phase();
    cluster.world().heal_all();
    cluster.advance(15s);
    cluster.run_liveness_phase();
    std::uint32_t shipped = 0;
    for (const auto& [key, done] : actions) {
      EXPECT_EQ(done,
                (std::set<std::string>{"charge", std::stoi(key) % 3 == 0 ? "refund" : "ship"}))
          << key;
      shipped += done.contains("ship") ? 1u : 0u;
    }
    EXPECT_EQ(cluster.client_at("a").read(stock).wait().reply().getStock(), 30 - shipped);
    EXPECT_EQ(cluster.dead_letter_count(), 0u);
  });
}

}  // namespace
}  // namespace order_shop
