// The bank example of docs/write/services.md and docs/patterns/partitions.md, tested in a simulated
// cluster. examples_test.sh checks that the code on both pages matches this file.
#include <understudy/service.hpp>
#include <understudy/testing.hpp>

#include "tests/apps/docs/bank.capnp.h"

namespace bank {
namespace {

using namespace std::chrono_literals;

understudy::service bank_service() {
  understudy::service s{"bank"};
  s.on<Pay, Total>(
      [](Pay::Reader pay) { return pay.getTo(); },
      [](understudy::record<Account>& to, Pay::Reader pay, Total::Builder total) {
        if (pay.getAmount() <= 0) throw understudy::rejected{"the amount must be positive"};
        to.edit().setBalance(understudy::checked_add(to.read().getBalance(), pay.getAmount()));
        total.setValue(to.read().getBalance());
      });
  s.on<Move, Total>(
      [](understudy::records<Account>& accounts, Move::Reader move, Total::Builder left) {
        auto& from = accounts[move.getFrom().cStr()];
        auto& to = accounts[move.getTo().cStr()];
        if (move.getAmount() <= 0) throw understudy::rejected{"the amount must be positive"};
        if (from.read().getBalance() < move.getAmount())
          throw understudy::rejected{"not enough money"};
        from.edit().setBalance(from.read().getBalance() - move.getAmount());
        to.edit().setBalance(understudy::checked_add(to.read().getBalance(), move.getAmount()));
        left.setValue(from.read().getBalance());
      });
  // Move accesses two accounts, which must be in the same partition.
  s.declare_keys<Move>([](Move::Reader move) {
    return understudy::key_set{.keys = {move.getFrom().cStr(), move.getTo().cStr()}};
  });
  s.on<Count, Total>(
      [](understudy::records<Account>& accounts, Count::Reader, Total::Builder total) {
        accounts.read_only();
        total.setValue(static_cast<std::int64_t>(accounts.size()));
      });
  // Count runs in every partition, and the function below adds up the replies.
  s.declare_keys<Count>([](Count::Reader) {
    return understudy::all_partitions<Total>(
        [](const std::vector<Total::Reader>& each, Total::Builder all) {
          for (auto one : each) all.setValue(all.getValue() + one.getValue());
        });
  });
  return s;
}

auto pay(const char* to, std::int64_t amount) {
  return [to, amount](Pay::Builder pay) {
    pay.setTo(to);
    pay.setAmount(amount);
  };
}

// A multi-key request succeeds within one partition and is rejected if the keys span partitions.
TEST(BankPage, MovesMoneyWithinPartitionAndCountsAcrossPartitions) {
  understudy::simulated_cluster cluster{
      {.nodes = 3, .seed = understudy::test_seed(), .partitions = 8}, bank_service};
  ASSERT_TRUE(cluster.wait_for_leader());
  auto& client = cluster.client_at("a");
  std::vector<understudy::call_result<Total>> paid;
  for (const auto* name : {"ann", "bob", "cyd"})
    paid.push_back(client.call<Pay, Total>(pay(name, 10)));
  cluster.advance(1s);
  const auto move = [&](const char* from, const char* to, std::int64_t amount) {
    auto moved = client.call<Move, Total>([&](Move::Builder request) {
      request.setFrom(from);
      request.setTo(to);
      request.setAmount(amount);
    });
    cluster.advance(1s);
    return moved;
  };
  EXPECT_EQ(move("ann", "ann", 3).reply().getValue(), 10);
  EXPECT_EQ(move("ann", "ann", 30).error_message(), "not enough money");
  ASSERT_NE(understudy::partition_of("ann", 8), understudy::partition_of("bob", 8));
  EXPECT_EQ(move("ann", "bob", 3).outcome(), understudy::outcome_kind::rejected);
  auto count = client.call<Count, Total>([](Count::Builder) {});
  cluster.advance(1s);
  EXPECT_EQ(count.reply().getValue(), 3);
}

TEST(BankPage, RejectsNegativeAmountsAndOverflows) {
  understudy::simulated_cluster cluster{{.nodes = 1}, bank_service};
  ASSERT_TRUE(cluster.wait_for_leader());
  auto& client = cluster.client_at("a");
  const auto pays = [&](const char* to, std::int64_t amount) {
    return client.call<Pay, Total>(pay(to, amount)).wait().done();
  };
  ASSERT_TRUE(pays("ann", 10) && pays("bob", INT64_MAX));
  for (const auto amount : {-1, 1}) {
    const auto move = [amount](Move::Builder request) {
      request.setFrom("ann");
      request.setTo("bob");
      request.setAmount(amount);
    };
    EXPECT_TRUE((client.call<Move, Total>(move).wait().rejected())) << amount;
    EXPECT_FALSE(pays("bob", amount)) << amount;
  }
}

}  // namespace
}  // namespace bank
