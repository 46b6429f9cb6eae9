// Tests that execute() rejects every kind of write to a record of another partition.
#include "messages/text.hpp"
#include "runtime/service/execute.hpp"
#include "runtime/storage/snapshot/snapshot_format.hpp"
#include "tests/runtime/map_view.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "messages/snapshot.capnp.h"
#include "tests/runtime/ledger.capnp.h"

namespace understudy::test {
namespace {

using namespace std::string_literals;
using accounts = records<ledger::Account>;

/// Runs handlers in partition 3 of 8, which owns the key "a". Partition 2 owns "visitors".
class PartitionGuard : public testing::Test {
 protected:
  PartitionGuard() { view.shown_partition = {3, 8}; }

  /// Executes a request that declares the key "a" and runs `handler`. Returns the rejection text,
  /// or an empty string.
  std::string error_of(std::function<void(accounts&)> handler) {
    auto target = base;
    target.on<ledger::Deposit, ledger::Balance>(
        [handler](accounts& all, ledger::Deposit::Reader, ledger::Balance::Builder) {
          handler(all);
        });
    target.declare_keys<ledger::Deposit>([](auto) { return key_set{.keys = {"a"}}; });
    return send<ledger::Deposit>(target, [](auto) {});
  }
  std::string import_error(const std::string& stored_key) {
    std::string encoded;
    encode_record(stored_key, "", encoded);
    (void)send<message::ImportRecords>(base, [](auto body) { body.setBegin(); });
    return send<message::ImportRecords>(base, [&](auto body) { body.setWrite(data_of(encoded)); });
  }
  template <class Request, class Fill>
  std::string send(const service& target, Fill fill) {
    capnp::MallocMessageBuilder memory;
    auto request = memory.initRoot<message::Request>();
    request.setType(capnp::typeId<Request>());
    fill(request.getBody().initAs<Request>());
    const auto outcome = execute(target, request.asReader(), view, heartbeat, 1000);
    return outcome.error ? outcome.error->text : "";
  }

  service base{"bank"};
  map_view view;
  busy_heartbeat heartbeat;
};

TEST_F(PartitionGuard, NamesTheDeclaredAndTheForeignKey) {
  EXPECT_EQ(error_of([](accounts& all) { all["visitors"].edit(); }),
            "Deposit of bank for the key \"a\" cannot write outside its partition: the key "
            "\"visitors\" belongs to partition 2, not to partition 3");
}

TEST_F(PartitionGuard, RejectsEveryKindOfWrite) {
  EXPECT_NE(error_of([](accounts& all) { all["visitors"].erase(); }), "");
  EXPECT_NE(error_of([](accounts& all) { all["visitors"].reset(); }), "");
  EXPECT_NE(error_of([](accounts& all) { all.put("visitors", 8, [](auto) {}); }), "");
}

TEST_F(PartitionGuard, PermitsOwnWritesAndAllReads) {
  EXPECT_EQ(error_of([](accounts& all) { all["a"].edit(); }), "");
  EXPECT_EQ(error_of([](accounts& all) { EXPECT_FALSE(all["visitors"].exists()); }), "");
}

TEST_F(PartitionGuard, PermitsErasingAMisplacedRecord) {
  view.records["visitors"] = "";
  EXPECT_EQ(error_of([](accounts& all) { all["visitors"].erase(); }), "");
  EXPECT_TRUE(view.records.empty());
}

TEST_F(PartitionGuard, HashesThePartitionKeyWithoutThePrefixOfTheKind) {
  base.kind<ledger::Account>("account").partition_by(
      [](std::string_view key) { return key.substr(0, key.find('/')); });
  const auto write_and_clear = [](accounts& all) {
    for (int i = 0; i < 20; ++i) all[composite_key("a", i)].edit();
    EXPECT_EQ(all.size(), 20u);
    all.clear();
  };
  EXPECT_EQ(error_of(write_and_clear), "");
  EXPECT_THAT(error_of([](accounts& all) { all["visitors/a"].edit(); }),
              testing::HasSubstr(R"("visitors/a" of the kind "account" belongs to partition 2)"));
}

TEST_F(PartitionGuard, HashesTheWholeKeyInAServiceWithoutNamedKinds) {
  const auto binary_key = "\0account\0a"s;
  view.shown_partition = {partition_of(binary_key, 4096), 4096};
  EXPECT_EQ(error_of([&](accounts& all) { all[binary_key].edit(); }), "");
}

TEST_F(PartitionGuard, ChecksTheStoredKeysOfAnImport) {
  base.kind<ledger::Account>("account");
  EXPECT_EQ(import_error("a"), "");
  EXPECT_EQ(import_error("\0account\0a"s), "");
  EXPECT_NE(import_error("visitors"), "");
  EXPECT_NE(import_error("\0account\0visitors"s), "");
}

TEST_F(PartitionGuard, RoutingNamesTwoKeysOfDifferentPartitions) {
  EXPECT_EQ(route_of({.keys = {"a", "a", "visitors"}}, 8).error,
            R"(the request's keys are in different partitions: "a" and "visitors")");
}

}  // namespace
}  // namespace understudy::test
