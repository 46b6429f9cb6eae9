// Tests the auction house: first each entity alone, and then the whole service in a simulated
// cluster with faults. The file is also an example of how to test your own entities.
#include <understudy/alone.hpp>
#include <understudy/testing.hpp>

#include "apps/samples/auction/house.hpp"

#include <map>
#include <set>

namespace auction_house {
namespace {

using namespace std::chrono_literals;

auto lasting(std::uint32_t length_ms) {
  return [length_ms](Open::Builder open) { open.setLastsMs(length_ms); };
}
auto amount(std::int64_t value) {
  return [value](auto request) { request.setAmount(value); };
}
us::submit_options bidding_as(const std::string& bidder) {
  return {.on_behalf_of = us::principal{bidder}};
}

TEST(Auction, IsUnsoldWhenTheWinnerCannotPay) {
  us::alone<auction> lot{"lot-0"};  // Time is virtual, and every other receiver is a probe.
  lot.call<Open>(lasting(1000));
  lot.as("ann").call<Bid>(amount(7));
  lot.advance(1s);
  auto pay = lot.probe(us::ref<account>{"ann"}).expect<Pay>();
  EXPECT_EQ(pay.request().getAmount(), 7);
  pay.reject("not enough money");
  EXPECT_EQ(lot.read().getPhase(), Phase::UNSOLD);
  EXPECT_TRUE(lot.probe(us::ref<gateway>{}).empty());
}

TEST(Auction, PaysTheSellerAfterTheHighestBidderHasPaid) {
  us::alone<auction> lot{"lot-0"};
  lot.call<Open>(lasting(1000));
  lot.as("ann").call<Bid>(amount(7));
  lot.advance(999ms);
  EXPECT_TRUE(lot.as("bob").call<Bid>(amount(8)).done());
  lot.advance(1ms);
  EXPECT_EQ(lot.read().getPhase(), Phase::CLOSED);
  EXPECT_TRUE(lot.probe(us::ref<account>{"ann"}).empty());
  EXPECT_TRUE(lot.probe(us::ref<gateway>{}).empty());
  lot.probe(us::ref<account>{"bob"}).expect<Pay>().reply();
  EXPECT_EQ(lot.read().getPhase(), Phase::SOLD);
  EXPECT_EQ(lot.probe(us::ref<gateway>{}).expect<Payout>().request().getAmount(), 8);
}

TEST(Auction, IsUnsoldWithoutBids) {
  us::alone<auction> lot{"lot-0"};
  lot.call<Open>(lasting(1000));
  lot.advance(1s);
  EXPECT_EQ(lot.read().getPhase(), Phase::UNSOLD);
}

TEST(Auction, RejectsInvalidRequests) {
  us::alone<auction> lot{"lot-0"};
  EXPECT_TRUE(lot.as("ann").call<Bid>(amount(7)).rejected()) << "before the lot is opened";
  EXPECT_TRUE(lot.call<Open>(lasting(0)).rejected());
  EXPECT_TRUE(lot.call<Open>(lasting(1000)).done());
  EXPECT_TRUE(lot.call<Open>(lasting(5000)).rejected()) << "a second time";
  EXPECT_TRUE(lot.as("ann").call<Bid>(amount(-1)).rejected());
  EXPECT_EQ(lot.as("").call<Bid>(amount(7)).reason(), us::message::Reason::FORBIDDEN)
      << "anonymous";
  EXPECT_TRUE(lot.as("ann").call<Bid>(amount(7)).done());
  EXPECT_TRUE(lot.as("bob").call<Bid>(amount(7)).rejected()) << "not higher";
  lot.advance(1s);
  EXPECT_TRUE(lot.as("bob").call<Bid>(amount(8)).rejected()) << "at the deadline";
}

TEST(Account, TakesDepositsOnlyFromACashier) {
  us::alone<account> ann{"ann"};
  EXPECT_EQ(ann.as("ann").call<Deposit>(amount(5)).reason(), us::message::Reason::FORBIDDEN);
  EXPECT_EQ(ann.as("").call<Deposit>(amount(5)).reason(), us::message::Reason::FORBIDDEN);
  EXPECT_TRUE(ann.as("cat", {"cashiers"}).call<Deposit>(amount(7)).done());
  EXPECT_EQ(ann.read().getBalance(), 7);
}

TEST(Account, KeepsTheBalanceWithinItsLimits) {
  us::alone<account> ann{"ann"};
  EXPECT_TRUE(ann.as("cat", {"cashiers"}).call<Deposit>(amount(10)).done());
  EXPECT_TRUE(ann.call<Deposit>(amount(-1)).rejected());
  EXPECT_TRUE(ann.call<Deposit>(amount(account::balance_max)).rejected());
  EXPECT_TRUE(ann.call<Pay>(amount(11)).rejected());
  EXPECT_TRUE(ann.call<Pay>(amount(7)).done());
  EXPECT_EQ(ann.read().getBalance(), 3);
}

constexpr unsigned lot_count = 8;
constexpr std::int64_t starting_balance = 100'000;

us::ref<auction> lot_at(unsigned index) {
  return us::ref<auction>{"lot-" + std::to_string(index)};
}

// Lots close one after another while nodes crash and the network splits.
void sell_under_faults(const us::cluster_options& options) {
  us::simulated_cluster cluster{options, house};
  std::map<std::string, std::int64_t> payouts;  // Like a bank, counts each idempotency key once.
  cluster.probe(us::ref<gateway>{}).on<Payout>([&](const auto& payout) {
    payouts[payout.id()] = payout.request().getAmount();
  });

  ASSERT_TRUE(cluster.wait_for_leader());
  auto& client = cluster.client_at("a");
  const std::vector<std::string> bidders{"ann", "bob", "eve"};
  for (const auto& name : bidders)
    ASSERT_TRUE(
        client.call<Deposit>(us::ref<account>{name}, amount(starting_balance)).wait().done());
  for (unsigned i = 0; i < lot_count; ++i) {
    ASSERT_TRUE(client.call<Open>(lot_at(i), lasting(1000 * (i + 1))).wait().done());
    ASSERT_TRUE(client.call<Bid>(lot_at(i), amount(1), bidding_as("ann")).wait().done());
  }

  unsigned bids = 1;
  cluster.run_every(100ms, [&] {
    ++bids;
    cluster.client_at(cluster.nodes()[bids % cluster.nodes().size()])
        .call<Bid>(lot_at(bids % lot_count), amount(bids),
                   bidding_as(bidders[bids % bidders.size()]));
    return bids < 80;
  });
  cluster.run_safety_phase();
  cluster.run_liveness_phase();
  cluster.advance(10s);  // The liveness phase does not wait for timers.

  std::map<std::string, std::int64_t> owed;
  std::multiset<std::int64_t> prices;
  for (unsigned i = 0; i < lot_count; ++i) {
    const auto lot = client.read(lot_at(i)).wait();
    EXPECT_EQ(lot.reply().getPhase(), Phase::SOLD) << lot_at(i).key();
    owed[lot.reply().getLeader().cStr()] += lot.reply().getPrice();
    prices.insert(lot.reply().getPrice());
  }
  for (const auto& name : bidders)
    EXPECT_EQ(client.read(us::ref<account>{name}).wait().reply().getBalance(),
              starting_balance - owed[name])
        << name;
  std::multiset<std::int64_t> paid_out;
  for (const auto& [id, value] : payouts) paid_out.insert(value);
  EXPECT_EQ(paid_out, prices);
}

// Each seed generates different faults.
TEST(House, ChargesEachWinnerExactlyOnce) {
  us::sweep({.nodes = 3, .fault_intensity = us::intensity::rough, .partitions = 4}, 5,
            sell_under_faults);
}

}  // namespace
}  // namespace auction_house
