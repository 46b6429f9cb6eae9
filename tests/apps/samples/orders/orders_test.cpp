// Tests an order alone, and many orders in a simulated cluster with faults.
#include <understudy/alone.hpp>
#include <understudy/testing.hpp>

#include "apps/samples/orders/orders.hpp"

#include <cstring>
#include <map>

#include "messages/inspection.capnp.h"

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

auto units(std::uint32_t count, std::uint32_t price = 20) {
  return [count, price](Restock::Builder restock) {
    restock.setCount(count);
    restock.setPrice(price);
  };
}

TEST(Product, IsRestockedOnlyByAManager) {
  us::alone<product> it{"tea"};
  EXPECT_EQ(it.as("ann").call<Restock>(units(1)).reason(), us::message::Reason::FORBIDDEN);
  EXPECT_EQ(it.as("").call<Restock>(units(1)).reason(), us::message::Reason::FORBIDDEN);
  EXPECT_TRUE(it.as("mia", {"managers"}).call<Restock>(units(1)).done());
  EXPECT_EQ(it.read().getStock(), 1u);
}

TEST(Orders, AreSoldOnlyAtThePriceOfTheProduct) {
  us::simulated_cluster cluster{{.nodes = 1}, orders};
  ASSERT_TRUE(cluster.wait_for_leader());
  auto& client = cluster.client_at("a");
  const us::ref<product> stock{"tea"};
  client.call<Restock>(stock, units(1, 0)).wait();
  const auto unpriced = client.call<Place>(us::ref<order>{"o-1"}, tea(0));
  EXPECT_EQ(unpriced.wait().reply().getReason(), "the product has no price");

  client.call<Restock>(stock, units(0, 5000)).wait();
  const auto cheap = client.call<Place>(us::ref<order>{"o-2"}, tea(20));
  EXPECT_EQ(cheap.wait().reply().getOutcome(), Placed::Outcome::DECLINED);
  EXPECT_EQ(cheap.reply().getReason(), "the total must be 5000");
  const auto left = client.read(stock);
  EXPECT_EQ(left.wait().reply().getStock(), 1u);
}

TEST(Order, ReturnsTheStockIfNobodyApprovesInTime) {
  us::alone<order> it{"o-1"};
  const auto stock = it.probe(us::ref<product>{"tea"});
  const auto placed = it.as("ann").call<Place>(tea(5000));
  stock.expect<Reserve>().reply();
  EXPECT_EQ(it.current_step(), "approve");
  it.probe(us::ref<screener>{}).expect<Screen>().reply();
  // Neither the customer, although she is a manager, nor a stranger, nor a visitor may decide.
  for (const auto& who :
       {us::principal{"ann", {"managers"}}, us::principal{"bob"}, us::principal{}}) {
    const auto decided =
        it.as(who.name, who.groups).call<Decide>([](auto decide) { decide.setApprove(true); });
    EXPECT_EQ(decided.reason(), us::message::Reason::FORBIDDEN) << who.name;
  }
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
    EXPECT_EQ(it.as("bob").call<Cancel>().reason(), us::message::Reason::FORBIDDEN);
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
  cluster.emplace(options, [] { return orders_with("http://bank"); });
  cluster->allow_failure("status 409");
  ASSERT_TRUE(cluster->wait_for_leader());
  cluster->client_at("a").call<Restock>(us::ref<product>{"tea"}, units(1)).wait();
  cluster->client_at("a").call<Place>(us::ref<order>{"o-1"}, tea(20));
  cluster->advance(2s);
  cluster->node(cluster->leader()).crash();
  ASSERT_TRUE(cluster->advance_until([&] { return calls.size() == 5; }, 80s));
  EXPECT_GE(calls[1].second - calls[0].second, 29900ms);
  EXPECT_GE(calls[2].second - calls[1].second, 24900ms);
  EXPECT_GE(calls[3].second - calls[2].second, 14900ms);
  EXPECT_EQ(calls[4].first, "http://bank/refund?order=o-1");
}

TEST(Orders, AreDeclinedIfAScreenerRejectsThem) {
  us::simulated_cluster cluster{{}, orders};
  ASSERT_TRUE(cluster.wait_for_leader());
  const us::ref<product> stock{"tea"};
  cluster.client_at("a").call<Restock>(stock, units(1, 2'000'000)).wait();
  const auto placed = cluster.client_at("a").call<Place>(us::ref<order>{"o-1"}, tea(2'000'000));
  EXPECT_EQ(placed.wait().reply().getReason(), "the price is implausible");
  EXPECT_EQ(cluster.client_at("a").read(stock).wait().reply().getStock(), 1u);
}

void open_shop(us::simulated_cluster& cluster) {
  ASSERT_TRUE(cluster.wait_for_leader());
  cluster.probe(us::ref<partners>{}).on<Ship>([](auto) {});
  cluster.client_at("a").call<Restock>(us::ref<product>{"tea"}, units(10'000));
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
  cluster.advance(10s);  // The leader pipelines entries once it has measured the longer round trip.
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

/// A shop whose partners are the function `respond`.
struct shop_with_partners {
  explicit shop_with_partners(us::cluster_options options) {
    options.answer_http = [this](const us::http::request& request) {
      const auto call =
          request.url.substr(request.url.rfind('/') + 1);  // For example "ship?order=7".
      // The simulator repeats some attempts at once. A retry would wait for 75 ms or more.
      auto& times = calls[call];
      if (times.empty() || cluster->now() - times.back() > 50ms) times.push_back(cluster->now());
      return respond(call, times.size());
    };
    cluster.emplace(options, [] { return orders_with("http://partners"); });
    EXPECT_TRUE(cluster->wait_for_leader());
    client().call<Restock>(us::ref<product>{"tea"}, units(100'000));
    cluster->advance(2s);
  }
  us::simulated_client& client() { return cluster->client_at("a"); }
  auto place(const std::string& key) { return client().call<Place>(us::ref<order>{key}, tea(20)); }
  std::size_t count(std::string_view action) const {
    return static_cast<std::size_t>(std::ranges::count_if(
        calls, [&](const auto& each) { return each.first.starts_with(action); }));
  }

  /// Gets the call, and the number of its attempt.
  std::function<us::http::response(const std::string&, std::size_t)> respond;
  std::map<std::string, std::vector<us::duration>> calls;
  std::optional<us::simulated_cluster> cluster;
};

// Sixteen attempts of 500 ms allow 16 orders per second, and 40 arrive for two minutes.
void overload_for_two_minutes(std::uint32_t partitions) {
  SCOPED_TRACE(partitions);
  shop_with_partners shop{{.nodes = 1, .partitions = partitions}};
  shop.respond = [&](const std::string& call, std::size_t attempt) {
    us::simulate_work(500ms);
    return us::http::response{attempt == 1 && std::hash<std::string>{}(call) % 20 == 0 ? 503 : 200};
  };
  shop.cluster->allow_failure("503");
  for (int i = 0; i < 40 * 120; ++i, shop.cluster->advance(25ms)) shop.place(std::to_string(i));
  EXPECT_GE(shop.count("ship"), 16u * 120 / 2);
  shop.cluster->advance(15s);
  EXPECT_EQ(shop.count("refund"), 0u);
  EXPECT_EQ(shop.count("ship"), shop.count("charge"));
  int retries = 0;
  for (const auto& [call, times] : shop.calls)
    if (times.size() > 1 && ++retries) {
      ASSERT_LT((times[1] - times[0]) / 1ms, 6500) << "the backoff is at most 5 s: " << call;
    }
  EXPECT_GT(retries, 100);
}

TEST(Orders, AreNotDeclinedWithAttemptsLeftUnderOverload) {
  overload_for_two_minutes(1);
  overload_for_two_minutes(32);  // The partitions share the node's slots.
}

TEST(Orders, ShipBesideShipmentsThatHang) {
  shop_with_partners shop{{.partitions = 3}};
  us::duration hang{};
  shop.respond = [&](const std::string& call, std::size_t) {
    if (!call.starts_with("ship?order=old")) return us::http::response{200};
    us::simulate_work(hang);
    return us::http::response{503};
  };
  shop.cluster->allow_failure("503");
  for (int i = 0; i < 250; ++i, shop.cluster->advance(10ms)) shop.place("old" + std::to_string(i));
  hang = 10s;
  for (const bool has_restarted : {false, true}) {
    shop.cluster->advance(14s);
    // If the two lines merely alternated, each new attempt would pass a slot to a retry that hangs.
    const std::string key = has_restarted ? "after" : "before";
    for (int i = 0; i < 60; ++i) shop.place(key + std::to_string(i));
    EXPECT_TRUE(
        shop.cluster->advance_until([&] { return shop.count("ship?order=" + key) == 60; }, 11s))
        << key << " the restart";
    for (const auto& name : shop.cluster->nodes())
      shop.cluster->node(name).crash(), shop.cluster->node(name).start();
  }
}

// The orders stay open, because their shipments wait for a day.
TEST(Orders, AreAcceptedAgainOnceNothingWaits) {
  shop_with_partners shop{{.nodes = 1}};
  us::duration charge_time = 20s;
  shop.respond = [&](const std::string& call, std::size_t) {
    if (call.starts_with("ship")) return us::http::response{503, "", {{"Retry-After", "86400"}}};
    us::simulate_work(charge_time);
    return us::http::response{200};
  };
  for (int i = 0; i < 150; ++i) shop.place(std::to_string(i));
  shop.cluster->advance(70s);
  EXPECT_THAT(shop.place("early").wait().error_message(), testing::HasSubstr("overloaded"));
  charge_time = {};
  ASSERT_TRUE(shop.cluster->advance_until([&] { return shop.count("ship") == 150; }, 20s));
  shop.cluster->advance(500ms);
  for (int i = 150; i < 200; ++i) shop.place(std::to_string(i));
  shop.cluster->advance(2s);
  EXPECT_EQ(shop.count("ship"), 200u);
}

TEST(Orders, AreRetriedWhenAnOperatorAsks) {
  shop_with_partners shop{{}};
  shop.respond = [](const std::string& call, std::size_t) {
    return us::http::response{
        call.starts_with("ship") ? 503 : 200, "", {{"Retry-After", "9999999999"}}};
  };
  const auto retry = [&](const char* key) {
    const auto call = shop.client().call<us::message::OperatorRequest, us::message::OperatorReply>(
        us::service_ref{"orders"}, [&](auto request) {
          request.setCountMax(10);
          request.initRetry().setService("orders");
          request.getRetry().setReceiver("partners");
          request.getRetry().setKey({reinterpret_cast<const kj::byte*>(key), std::strlen(key)});
        });
    const auto count = call.wait().reply().getWork().size();
    shop.cluster->advance(1s);
    return count;
  };
  shop.place("1");
  shop.place("2");
  shop.cluster->advance(2s);
  EXPECT_EQ(retry("1"), 1u);
  EXPECT_EQ(retry("3"), 0u);
  EXPECT_EQ(shop.calls["ship?order=2"].size(), 1u);
  ASSERT_TRUE(shop.cluster->transfer_leadership(shop.cluster->leader() == "b" ? "c" : "b"));
  shop.cluster->advance(2s);
  EXPECT_EQ(retry(""), 2u);
  shop.cluster->advance(10s);
  EXPECT_EQ(shop.calls["ship?order=1"].size(), 3u);
  EXPECT_EQ(shop.calls["ship?order=2"].size(), 2u);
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
    ASSERT_TRUE(cluster.client_at("a").call<Restock>(stock, units(30)).wait().done());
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
