// Unit tests for the mapping of keys and requests to partitions. Stored data depends on the
// mapping, so the expected partition numbers must never change.
#include <understudy/service.hpp>

#include "runtime/core/records/partition.hpp"

#include <capnp/message.h>
#include <gtest/gtest.h>

#include <map>

#include "tests/runtime/service/ledger.capnp.h"

namespace understudy {
namespace {

TEST(Partition, MappingOfKeysIsStable) {
  const std::map<std::string, std::pair<std::uint32_t, std::uint32_t>> of_8_and_4096{
      {"", {6, 3574}},          {"a", {3, 1930}},
      {"visitors", {2, 1207}},  {std::string("\0\xff", 2), {1, 744}},
      {"user:1000", {5, 2797}},
  };
  for (const auto& [key, expected] : of_8_and_4096) {
    EXPECT_EQ(partition_of(key, 8), expected.first) << key;
    EXPECT_EQ(partition_of(key, 4096), expected.second) << key;
    EXPECT_EQ(partition_of(key, 1), 0u);
  }
}

TEST(Partition, DistributesKeysEvenly) {
  for (const std::uint32_t count : {2u, 3u, 8u, 32u}) {
    std::vector<int> keys(count, 0);
    for (int i = 0; i < 32'000; ++i) ++keys.at(partition_of("key-" + std::to_string(i), count));
    for (const auto each : keys) {
      EXPECT_GT(each, 32'000 / static_cast<int>(count) * 8 / 10) << count;
      EXPECT_LT(each, 32'000 / static_cast<int>(count) * 12 / 10) << count;
    }
  }
}

TEST(Partition, KeysOfOneRequestMustSharePartition) {
  std::string other = "a";
  while (partition_of(other, 8) == partition_of("a", 8)) other += "x";
  std::string same = "b";
  while (partition_of(same, 8) != partition_of("a", 8)) same += "x";
  const std::vector<std::string_view> together{"a", same}, apart{"a", other};
  EXPECT_EQ(route_keys(together, 8).partition, partition_of("a", 8));
  EXPECT_EQ(route_keys(together, 8).error, "");
  EXPECT_EQ(route_keys(apart, 8).error, "the request's keys are in different partitions");
  EXPECT_EQ(route_keys(apart, 1).error, "");
}

TEST(Partition, GroupNameHasIndexOnlyWithSeveralPartitions) {
  EXPECT_EQ(group_name("kv", {0, 1}), "kv");
  EXPECT_EQ(group_name("kv", {5, 8}), "kv/5");
}

TEST(ServiceRouting, RoutesSingleRecordRequestByItsKey) {
  service s{"ledger"};
  s.on<test::ledger::Deposit, test::ledger::Account>(
      [](test::ledger::Deposit::Reader deposit) { return deposit.getAccount(); },
      [](record<test::ledger::Account>&, test::ledger::Deposit::Reader,
         test::ledger::Account::Builder) {});
  EXPECT_EQ(s.first_unroutable(), nullptr);
  capnp::MallocMessageBuilder memory;
  memory.initRoot<test::ledger::Deposit>().setAccount("ann");
  const auto body = memory.getRoot<capnp::AnyPointer>().asReader();
  const auto type = capnp::typeId<test::ledger::Deposit>();
  EXPECT_EQ(s.route(type, body, 8).partition, partition_of("ann", 8));
  EXPECT_EQ(s.route(1, body, 8).error, "service ledger has no such request");
  EXPECT_EQ(s.route(1, body, 1).error, "") << "a single partition receives every request";
  EXPECT_EQ(make_partitioning(s, 8).route(type, body).partition, partition_of("ann", 8));
}

TEST(ServiceRouting, MultiRecordRequestMustDeclareKeys) {
  service s{"ledger"};
  s.on<test::ledger::Deposit, test::ledger::Account>([](records<test::ledger::Account>&,
                                                        test::ledger::Deposit::Reader,
                                                        test::ledger::Account::Builder) {});
  ASSERT_NE(s.first_unroutable(), nullptr);
  EXPECT_EQ(s.first_unroutable()->id, capnp::typeId<test::ledger::Deposit>());
  capnp::MallocMessageBuilder memory;
  memory.initRoot<test::ledger::Deposit>().setAccount("ann");
  const auto body = memory.getRoot<capnp::AnyPointer>().asReader();
  EXPECT_EQ(s.route(capnp::typeId<test::ledger::Deposit>(), body, 8).error,
            "the request type does not declare its keys");
  s.declare_keys<test::ledger::Deposit>([](test::ledger::Deposit::Reader deposit) {
    return key_set{.keys = {std::string{deposit.getAccount().begin(), 1}}};
  });
  EXPECT_EQ(s.first_unroutable(), nullptr);
  EXPECT_EQ(s.route(capnp::typeId<test::ledger::Deposit>(), body, 8).partition,
            partition_of("a", 8));
  EXPECT_THROW(s.declare_keys<test::ledger::Account>(
                   [](test::ledger::Account::Reader) { return key_set{}; }),
               std::logic_error);
}

TEST(ServiceRouting, MergesRepliesOfAllPartitions) {
  const auto all = all_partitions<test::ledger::Account>(
      [](const std::vector<test::ledger::Account::Reader>& each,
         test::ledger::Account::Builder sum) {
        for (auto one : each) sum.setBalance(sum.getBalance() + one.getBalance());
      });
  std::vector<std::string> replies;
  for (int i = 1; i <= 3; ++i) {
    capnp::MallocMessageBuilder memory;
    memory.initRoot<test::ledger::Account>().setBalance(i);
    replies.push_back(to_bytes(memory));
  }
  const auto merged = all.merge_replies({replies.begin(), replies.end()});
  capnp::FlatArrayMessageReader reader{as_words(merged)};
  EXPECT_EQ(reader.getRoot<test::ledger::Account>().getBalance(), 6);
}

}  // namespace
}  // namespace understudy
