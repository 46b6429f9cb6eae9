// Tests under each replication pattern that a write to another partition changes nothing.

#include <understudy/testing.hpp>

#include <gmock/gmock.h>

#include "tests/runtime/service/ledger.capnp.h"

namespace understudy::test {
namespace {

using namespace std::chrono_literals;
using ledger::Account;
using ledger::Balance;
using ledger::Deposit;
using ledger::Transfer;

// With four partitions, partition 1 owns "a" and partition 2 owns "user:1000".
constexpr const char* payer = "a";
constexpr const char* payee = "user:1000";

/// Returns a service whose Transfer declares only one of its two keys, and whose periodic task
/// writes both keys in every partition.
service careless_bank() {
  service s{"bank"};
  s.kind<Account>("account");
  s.last_write_wins<Account>();
  s.on<Deposit, Balance>([](Deposit::Reader deposit) { return deposit.getAccount(); },
                         [](record<Account>& to, Deposit::Reader deposit, Balance::Builder reply) {
                           to.edit().setBalance(to.read().getBalance() + deposit.getAmount());
                           reply.setAmount(to.read().getBalance());
                         })
      .internal();  // The clients of a simulated cluster count as the program's own actors.
  s.on<Transfer, Balance>([](records<Account>& all, Transfer::Reader, Balance::Builder) {
    all[payer].edit().setBalance(0);
    all[payee].edit().setBalance(100);
  });
  s.declare_keys<Transfer>([](Transfer::Reader) { return key_set{.keys = {payer}}; });
  s.every(500ms, [](records<Account>& all) {
    for (const auto* key : {payer, payee}) all[key].edit().setBalance(-1);
  });
  return s;
}

class PartitionBoundary : public testing::TestWithParam<replication_pattern> {
 protected:
  std::int64_t deposit(const char* account, std::int64_t amount) {
    const auto call = cluster.client_at("a").call<Deposit, Balance>([&](Deposit::Builder request) {
      request.setAccount(account);
      request.setAmount(amount);
    });
    cluster.advance(1s);
    EXPECT_TRUE(call.done()) << call.error_message();
    return call.done() ? call.reply().getAmount() : -1;
  }

  simulated_cluster cluster{{.seed = test_seed(), .partitions = 4, .replication = GetParam()},
                            careless_bank};
};

TEST_P(PartitionBoundary, NeitherARequestNorAPeriodicTaskWritesOutsideItsPartition) {
  ASSERT_TRUE(cluster.wait_for_leader());
  cluster.advance(2s);
  ASSERT_EQ(deposit(payer, 100), 100);
  const auto transfer = cluster.client_at("a").call<Transfer, Balance>([](Transfer::Builder) {});
  cluster.advance(1s);
  EXPECT_EQ(transfer.outcome(), outcome_kind::rejected);
  EXPECT_THAT(transfer.error_message(), testing::HasSubstr("declare_keys()"));
  EXPECT_THAT(transfer.error_message(), testing::HasSubstr("\"user:1000\""));
  EXPECT_EQ(deposit(payer, 0), 100);
  EXPECT_EQ(deposit(payee, 0), 0);
  EXPECT_GT(cluster.world().timeline().count("periodic task of bank cannot read outside"), 0u);
}

TEST_P(PartitionBoundary, ATaskThatKeepsFailingIsLoggedOnce) {
  const auto stubborn_bank = [] {
    return careless_bank().every(100ms, [](records<Account>&) { throw rejected{"not today"}; });
  };
  simulated_cluster stubborn{{.seed = test_seed(), .replication = GetParam()}, stubborn_bank};
  stubborn.advance(5s);
  const auto count_reports = [&] {
    return stubborn.world().timeline().count("failed and changed nothing: not today");
  };
  const auto reports = count_reports();
  EXPECT_GT(reports, 0u);
  stubborn.advance(5s);
  EXPECT_EQ(count_reports(), reports);
}

TEST_P(PartitionBoundary, EachPartitionHasItsOwnCopyOfAPeriodicTask) {
  std::set<std::uint32_t> partitions;
  bool has_changed_partition = false;
  const auto watched_bank = [&] {
    return careless_bank().every(
        100ms, [&, own = std::optional<std::uint32_t>{}](records<Account>& all) mutable {
          const auto partition = all.partition().index;
          if (own && *own != partition) has_changed_partition = true;
          own = partition;
          partitions.insert(partition);
        });
  };
  simulated_cluster watched{{.seed = test_seed(), .partitions = 4, .replication = GetParam()},
                            watched_bank};
  watched.advance(5s);
  EXPECT_EQ(partitions.size(), 4u);
  EXPECT_FALSE(has_changed_partition);
}

TEST_P(PartitionBoundary, ADiscardedRunOfATaskDoesNotMoveItsCursor) {
  std::vector<int> cursors;
  const auto stumbling_bank = [&] {
    return careless_bank().every(100ms, [&, cursor = 0](records<Account>&) mutable {
      cursors.push_back(cursor++);
      if (cursors.size() == 2) throw rejected{"not now"};
    });
  };
  simulated_cluster stumbling{{.nodes = 1, .replication = GetParam()}, stumbling_bank};
  ASSERT_TRUE(stumbling.advance_until([&] { return cursors.size() >= 4; }, 10s));
  cursors.resize(4);
  EXPECT_EQ(cursors, (std::vector{0, 1, 1, 2}));
}

TEST_P(PartitionBoundary, ATaskRunsAlthoughItsNodeRestartsWithinEachInterval) {
  unsigned runs = 0;
  const auto patient_bank = [&] {
    return careless_bank().every(20s, [&](records<Account>&) { ++runs; });
  };
  simulated_cluster restless{{.nodes = 1, .replication = GetParam()}, patient_bank};
  for (int i = 0; i < 3; ++i) {
    restless.advance(15s);
    restless.node("a").restart();
  }
  EXPECT_GE(runs, 1u);
  EXPECT_LE(runs, 3u);
}

INSTANTIATE_TEST_SUITE_P(AllPatterns, PartitionBoundary,
                         testing::Values(replication_pattern::leader_follower,
                                         replication_pattern::leader_leader,
                                         replication_pattern::leaderless));

}  // namespace
}  // namespace understudy::test
