#include <understudy/alone.hpp>
#include <understudy/lab.hpp>
#include <understudy/testing.hpp>

#include "shop.hpp"

namespace {

using namespace std::chrono_literals;

const understudy::ref<customer> ann{"ann"};
const auto by_ann = [](auto request) { request.setCustomer("ann"); };
const auto by_bob = [](auto request) { request.setCustomer("bob"); };

TEST(Ticket, IsReleasedAfterThirtySeconds) {
  understudy::alone<ticket> a1{"a1"};
  EXPECT_TRUE(a1.call<Hold>(by_ann).done());
  EXPECT_TRUE(a1.call<Hold>(by_bob).rejected());
  a1.advance(30s);
  EXPECT_TRUE(a1.call<Buy>(by_ann).rejected());
  EXPECT_TRUE(a1.call<Hold>(by_bob).done());
}

TEST(Ticket, SendsAReceiptToItsBuyer) {
  understudy::alone<ticket> a1{"a1"};
  a1.call<Hold>(by_ann);
  a1.call<Buy>(by_ann);
  const auto receipt = a1.probe(ann).expect<Receipt>();
  EXPECT_EQ(receipt.request().getTicket(), "a1");
  a1.advance(1min);
  EXPECT_TRUE(a1.read().getIsSold());
}

// Each seed generates different crashes, network partitions and disk faults. A race between two
// messages may show in only one seed of 100. UNDERSTUDY_SEEDS=300 in the environment gives a
// thorough run.
TEST(Shop, IssuesOneReceiptPerSoldTicket) {
  understudy::sweep({.nodes = 3, .partitions = 2}, 20, [](const auto& options) {
    understudy::simulated_cluster cluster{options, shop_service};
    std::vector<understudy::ref<ticket>> tickets;
    cluster.run_every(100ms, [&] {  // Holds a new ticket, and buys the previous ticket.
      auto& client = cluster.client_at(cluster.nodes()[tickets.size() % 3]);
      if (!tickets.empty()) client.call<Buy>(tickets.back(), by_ann);
      client.call<Hold>(tickets.emplace_back(std::to_string(tickets.size())), by_ann);
      return tickets.size() < 100;
    });
    cluster.run_safety_phase();    // Injects faults for ten seconds.
    cluster.run_liveness_phase();  // Heals all faults.
    cluster.advance(6s);           // Lets the last requests complete or time out.

    auto& client = cluster.client_at("a");
    unsigned sold = 0;
    for (const auto& each : tickets) sold += client.read(each).wait().reply().getIsSold();
    EXPECT_GT(sold, 0u);
    EXPECT_EQ(client.read(ann).wait().reply().getTickets().size(), sold);
  });
}

TEST(Shop, LosesNoWriteWhenTheCellarFails) {
  const auto cellar =
      understudy::compare::load_experiment("cellar.toml", {.service = shop_service});
  ASSERT_TRUE(cellar) << cellar.error().text;
  const auto seen = understudy::compare::run(*cellar);
  EXPECT_EQ(seen["leader-follower quorum, active-active"].lost, 0u);
  EXPECT_LT(seen["leader-follower quorum, active-active"].longest_outage, 3s);
}

}  // namespace
