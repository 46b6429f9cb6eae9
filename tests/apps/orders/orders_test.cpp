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

TEST(Order, CanBeCancelledByItsCustomerUntilItShips) {
  for (const bool is_shipping : {false, true}) {
    us::alone<order> it{"o-1"};
    const auto stock = it.probe(us::ref<product>{"tea"});
    const auto bank = it.probe(us::ref<partners>{});
    stock.on<Restock>([](auto) {});
    const auto placed = it.as("ann").call<Place>(tea(20));
    stock.expect<Reserve>().reply();
    if (const auto charge = bank.expect<Charge>(); is_shipping) charge.reply();
    EXPECT_TRUE(it.as("bob").call<Cancel>().forbidden());
    EXPECT_EQ(it.as("ann").call<Cancel>().rejected(), is_shipping);
    is_shipping ? bank.expect<Ship>().reply() : bank.expect<Refund>().reply();
    EXPECT_EQ(placed.reply().getOutcome(),
              is_shipping ? Placed::Outcome::SHIPPED : Placed::Outcome::CANCELLED);
  }
}

TEST(Orders, WaitAsLongAsTheBankAsksAlsoAcrossAFailover) {
  const std::vector<us::http::response> responses{
      {429, "", {{"Retry-After", "30"}}},
      {503,
       "",
       {{"Retry-After", "Wed, 21 Oct 2015 07:28:25 GMT"},
        {"Date", "Wed, 21 Oct 2015 07:28:00 GMT"}}},
      {409},
      {402},
      {200}};
  std::vector<std::pair<std::string, us::duration>> calls;
  std::optional<us::simulated_cluster> cluster;
  us::cluster_options options;
  options.answer_http = [&](const us::http::request& request) {
    // The simulator repeats some attempts at once. A retry would wait for 75 ms or more.
    if (calls.empty() || calls.back().first != request.url ||
        cluster->now() - calls.back().second > 50ms)
      calls.emplace_back(request.url, cluster->now());
    return responses.at(calls.size() - 1);
  };
  cluster.emplace(options, [] {
    return us::service{"orders"}.add<order>("order").add<product>("product").add<partners>(
        "partners", "http://bank");
  });
  cluster->allow_failure("status 409");
  ASSERT_TRUE(cluster->wait_for_leader());
  cluster->client_at("a")
      .call<Restock>(us::ref<product>{"tea"}, [](auto in) { in.setCount(1); })
      .wait();
  cluster->client_at("a").call<Place>(us::ref<order>{"o-1"}, tea(20));
  cluster->advance(2s);
  cluster->node(cluster->leader()).crash();
  ASSERT_TRUE(cluster->advance_until([&] { return calls.size() == 5; }, 80s));
  EXPECT_GE(calls[1].second - calls[0].second, 29900ms);
  EXPECT_GE(calls[2].second - calls[1].second, 24900ms);
  EXPECT_GE(calls[3].second - calls[2].second, 14900ms);
  EXPECT_EQ(calls[4].first, "http://bank/refund?order=o-1");
}

void open_shop(us::simulated_cluster& cluster) {
  ASSERT_TRUE(cluster.wait_for_leader());
  cluster.probe(us::ref<partners>{}).on<Ship>([](auto) {});
  cluster.client_at("a").call<Restock>(us::ref<product>{"tea"},
                                       [](auto in) { in.setCount(10'000); });
  cluster.advance(2s);
}

TEST(Orders, TakeEightRoundTrips) {
  us::simulated_cluster cluster{{.timing = *us::timing::profile("wan")}, orders};
  cluster.probe(us::ref<partners>{}).on<Charge>([](auto) {});
  cluster.advance(20s);
  open_shop(cluster);
  cluster.world().network().set_delay(50ms, 50ms);
  auto& client = cluster.client_at(cluster.leader());
  ASSERT_TRUE(client.call<Place>(us::ref<order>{"opens the sessions"}, tea(20)).wait().done());
  cluster.advance(2s);
  const auto started_at = cluster.now();
  ASSERT_TRUE(client.call<Place>(us::ref<order>{"o-1"}, tea(20)).wait().done());
  EXPECT_LT((cluster.now() - started_at) / 1ms, 900);
}

// Sixteen attempts of 100 ms allow 160 orders per second, and 400 arrive.
TEST(Orders, AreRejectedEarlyIfTheBankIsSlowButNotIfItIsDown) {
  for (const bool is_down : {false, true}) {
    us::simulated_cluster cluster{{}, orders};
    cluster.probe(us::ref<partners>{}).on<Charge>([&](auto charge) {
      us::simulate_work(100ms);
      if (is_down) charge.fail("timeout");
    });
    open_shop(cluster);
    const auto place = [&](int i) {
      return cluster.client_at("a").call<Place>(us::ref<order>{std::to_string(i)}, tea(20));
    };
    std::vector<decltype(place(0))> calls;
    for (int i = 0; i < 1600; ++i, cluster.advance(2500us)) calls.push_back(place(i));
    cluster.advance(1500ms);
    const auto done = std::ranges::count_if(calls, [](auto& each) { return each.done(); });
    const auto refused = std::ranges::count_if(calls, [](auto& each) { return each.rejected(); });
    EXPECT_EQ(done + refused, is_down ? 0 : 1600);
    EXPECT_GE(done, is_down ? 0 : 320);
  }
}

// An order has two effects, and each holds one of 16 slots for its attempt and two commits, or
// 100 ms. At most 80 orders finish per second, and 1,000 arrive. An order reaches the partners only
// three commits after its admission.
TEST(Orders, FinishWithinASecondUnderOverload) {
  us::simulated_cluster cluster{{.timing = *us::timing::profile("lan")}, orders};
  open_shop(cluster);
  cluster.probe(us::ref<partners>{}).on<Charge>([](auto) { us::simulate_work(40ms); });
  cluster.probe(us::ref<partners>{}).on<Ship>([](auto) { us::simulate_work(40ms); });
  cluster.world().network().set_delay(15ms, 15ms);
  auto& client = cluster.client_at(cluster.leader());
  int count = 0, in_time = 0;
  const auto offer = [&](int per_second, auto length, bool counts) {
    for (const auto end = cluster.now() + length; cluster.now() < end; cluster.advance(10ms))
      for (int i = 0; i < per_second / 100; ++i)
        client.call<Place>(us::ref<order>{std::to_string(++count)}, tea(20))
            .then([&, counts, deadline = cluster.now() + 1s](const auto& result) {
              in_time += counts && result.done() && cluster.now() < deadline;
            });
  };
  offer(200, 4s, false);
  offer(1000, 3s, true);
  cluster.advance(5s);
  EXPECT_GE(in_time, 3 * 80 / 2);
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
    cluster.advance(80s);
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
