// Tests that execute() rejects every kind of write to a record of another partition, and tells
// bugs in handlers from rejections and from malformed requests.
#include "messages/text.hpp"
#include "runtime/service/execute.hpp"
#include "runtime/storage/snapshot/snapshot_format.hpp"
#include "tests/runtime/map_view.hpp"
#include "tests/support/manual_node.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <kj/debug.h>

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
    const auto outcome = execute(target, request.asReader(), view, *host.node(), 1000);
    return outcome.error ? outcome.error->text : "";
  }

  service base{"bank"};
  map_view view;
  manual_node host;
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

class HandlerException : public testing::Test {
 protected:
  /// Executes a Deposit whose handler reads the account's name and then calls `fail`. If
  /// `is_malformed` is true, the request has a struct in the place of that name.
  rejection rejection_of(std::function<void()> fail, bool is_malformed = false) {
    service bank{"bank"};
    bank.on<ledger::Deposit, ledger::Balance>(
        [fail](ledger::Deposit::Reader deposit, ledger::Balance::Builder) {
          (void)deposit.getAccount();
          fail();
        });
    capnp::MallocMessageBuilder memory;
    auto request = memory.initRoot<message::Request>();
    request.setType(capnp::typeId<ledger::Deposit>());
    auto body = request.getBody().initAsAnyStruct(1, 1);
    if (is_malformed) body.getPointerSection()[0].initAs<ledger::Balance>();
    return execute(bank, request.asReader(), view, *host.node(), 1000).error.value();
  }
  static void fail_with_bug() { throw std::out_of_range{"secret"}; }

  map_view view;
  manual_node host;
};

TEST_F(HandlerException, IsLoggedAndHiddenFromTheClient) {
  const auto cause = rejection_of(fail_with_bug);
  EXPECT_EQ(cause.reason, message::Reason::INTERNAL_ERROR);
  EXPECT_EQ(cause.text, "internal error in Deposit of bank; the log of node a has the cause");
  const auto lines = host.log().matching("handler_error");
  ASSERT_EQ(lines.size(), 1u);
  EXPECT_EQ(lines[0].fields.at("handler"), "Deposit of bank");
  EXPECT_EQ(lines[0].fields.at("reason"), "secret");
}

TEST_F(HandlerException, IsLoggedOnceInTenSecondsAndAlwaysCounted) {
  for (int i = 0; i < 50; ++i) rejection_of(fail_with_bug);
  host.advance(std::chrono::seconds{10});
  rejection_of(fail_with_bug);
  const auto lines = host.log().matching("handler_error");
  ASSERT_EQ(lines.size(), 2u);
  EXPECT_EQ(lines[1].fields.at("count"), "51");
}

TEST_F(HandlerException, OfCapnProtoIsABugUnlessTheRequestIsMalformed) {
  EXPECT_EQ(rejection_of([] {}, /*is_malformed=*/true).reason, message::Reason::MALFORMED);
  EXPECT_TRUE(host.log().lines.empty());
  EXPECT_EQ(rejection_of([] { KJ_FAIL_REQUIRE("bug"); }).reason, message::Reason::INTERNAL_ERROR);
}

TEST_F(HandlerException, IsNoBugIfItIsARejection) {
  const auto cause = rejection_of([] { throw rejected{"sold out"}; });
  EXPECT_EQ(cause.reason, message::Reason::FAILED);
  EXPECT_EQ(cause.text, "sold out");
  EXPECT_TRUE(host.log().lines.empty());
}

}  // namespace
}  // namespace understudy::test
