// The example of docs/write/entities.md. examples_test.sh checks that the pages quote this file
// correctly.
#include <understudy/alone.hpp>
#include <understudy/app.hpp>
#include <understudy/testing.hpp>

#include "tests/actors/entity/shop.capnp.h"

namespace shop {
namespace {

namespace us = understudy;
using namespace std::chrono_literals;

int post_to_carrier(const std::string&, const std::string&) {
  return 200;
}

struct stock : us::entity<Stock> {
  using requests = us::list<Restock, Count>;  // From any client, also over HTTP.
  using messages = us::list<Reserve>;         // Only from inside the cluster.
  static constexpr bool public_state = true;  // Clients may read and watch the state.

  void on(Restock::Reader in) {
    edit().setCount(us::checked_add(read().getCount(), in.getCount()));
  }
  Stock::Reader on(Count::Reader) const { return read(); }
  void on(Reserve::Reader) {
    if (read().getCount() == 0) throw us::rejected{"sold out"};
    edit().setCount(read().getCount() - 1);
  }
};

struct carrier : us::effect {
  using messages = us::list<Ship>;
  static constexpr bool in_order = false;
  void on(Ship::Reader ship) {
    if (post_to_carrier(id(), ship.getItem()) != 200) throw std::runtime_error{"try again"};
  }
};

struct order : us::entity<Order> {
  using requests = us::list<Place, Pay>;
  using messages = us::list<us::answer<Reserve>, Expire>;

  void on(Place::Reader place) {
    if (exists()) throw us::rejected{"the order exists"};
    edit().setItem(place.getItem());
    send<Reserve>(us::ref<stock>{place.getItem()});
  }
  void on(us::answer<Reserve> reserve) {
    edit().setStatus(reserve.done() ? Status::RESERVED : Status::FAILED);
    if (reserve.done()) timer<Expire>(15min);
  }
  void on(Pay::Reader) {
    if (read().getStatus() != Status::RESERVED) throw us::rejected{"nothing is reserved"};
    edit().setStatus(Status::PAID);
    cancel<Expire>();
    send<Ship>(us::ref<carrier>{}).setItem(read().getItem());
  }
  void on(Expire::Reader) {
    send<Restock>(us::ref<stock>{read().getItem()}).setCount(1);
    erase();
  }
};

struct display : us::actor {
  using requests = us::list<Count>;
  std::uint32_t shown = 0;

  void start() {
    watch(us::ref<stock>{"tea"}, [this](Stock::Reader tea) { shown = tea.getCount(); });
  }
  void on(Count::Reader, Stock::Builder reply) { reply.setCount(shown); }
};

us::app shop_app() {
  us::service s{"shop"};
  s.add<stock>("stock").add<order>("order").add<carrier>("carrier");
  return {.name = "shop", .services = {s}, .actors = {us::on_each_node<display>("display")}};
}

TEST(Stock, RejectsACountThatOverflows) {
  us::alone<stock> tea{"tea"};
  EXPECT_TRUE(tea.call<Restock>([](auto in) { in.setCount(UINT32_MAX); }).done());
  EXPECT_TRUE(tea.call<Restock>([](auto in) { in.setCount(1); }).rejected());
}

TEST(Order, ReturnsItsItemWhenItExpires) {
  us::alone<order> it{"order-1"};
  it.call<Place>([](auto place) { place.setItem("tea"); });
  auto tea = it.probe(us::ref<stock>{"tea"});
  tea.expect<Reserve>().reply();
  it.advance(15min);
  EXPECT_EQ(tea.expect<Restock>().request().getCount(), 1u);
  EXPECT_FALSE(it.exists());
}

TEST(Display, ShowsTheStock) {
  us::alone<display> it{"a"};
  it.probe(us::ref<stock>{"tea"}).publish([](auto tea) { tea.setCount(4); });
  EXPECT_EQ(it.call<Count>().reply().getCount(), 4u);
}

TEST(Shop, ShipsAPaidOrderAfterTheLeaderCrashes) {
  us::simulated_cluster cluster{{.seed = us::test_seed(), .partitions = 4}, shop_app};
  auto shipments = cluster.probe(us::ref<carrier>{});
  ASSERT_TRUE(cluster.wait_for_leader());
  auto& client = cluster.client_at(cluster.leader() == "a" ? "b" : "a");
  client.call<Restock>(us::ref<stock>{"tea"}, [](auto in) { in.setCount(3); }).wait();
  client.call<Place>(us::ref<order>{"order-1"}, [](auto place) { place.setItem("tea"); }).wait();
  cluster.node(cluster.leader()).crash();
  cluster.run_liveness_phase();
  ASSERT_TRUE(client.call<Pay>(us::ref<order>{"order-1"}).wait().done());
  EXPECT_EQ(shipments.expect<Ship>().request().getItem(), "tea");
  EXPECT_EQ(client.read(us::ref<stock>{"tea"}).wait().reply().getCount(), 2u);
}

}  // namespace
}  // namespace shop
