// Tests that execute() rejects every access to an undeclared or a foreign record, stops a
// handler at its limits, and tells bugs in handlers from rejections and from malformed requests.
#include "messages/text.hpp"
#include "runtime/service/execute.hpp"
#include "runtime/service/hidden_keys.hpp"
#include "runtime/service/import_records.hpp"
#include "runtime/storage/snapshot/snapshot_format.hpp"
#include "tests/runtime/service/map_view.hpp"
#include "tests/support/manual_node.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <kj/debug.h>

#include "messages/snapshot.capnp.h"
#include "tests/runtime/service/ledger.capnp.h"

namespace understudy::test {
namespace {

using namespace std::string_literals;
using accounts = records<ledger::Account>;

/// Runs handlers in partition 3 of 8, which owns the key "a". Partition 2 owns "visitors".
class PartitionGuard : public testing::Test {
 protected:
  PartitionGuard() { view.shown_partition = {3, 8}; }

  /// Executes a request that declares `declared` and runs `handler`. Returns the rejection text,
  /// or an empty string.
  std::string error_of(std::function<void(accounts&)> handler) {
    auto target = base;
    target.on<ledger::Deposit, ledger::Balance>(
        [handler](accounts& all, ledger::Deposit::Reader, ledger::Balance::Builder) {
          handler(all);
        });
    target.declare_keys<ledger::Deposit>([this](auto) { return declared; });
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
    const auto outcome = execute(target, request.asReader(), view, *host.node(), limits);
    reason = outcome.error ? outcome.error->reason : message::Reason::NONE;
    return outcome.error ? outcome.error->text : "";
  }

  service base{"bank"};
  key_set declared{.partition = 3};
  map_view view;
  manual_node host;
  request_limits limits{100'000};
  message::Reason reason{};  ///< The reason of the latest rejection.
};

TEST_F(PartitionGuard, NamesTheForeignKey) {
  EXPECT_EQ(error_of([](accounts& all) { all["visitors"].reset(); }),
            "Deposit of bank cannot write outside its partition: the key "
            "\"visitors\" belongs to partition 2, not to partition 3");
}

TEST_F(PartitionGuard, RejectsEachAccessBeyondTheDeclaredKeysWithAnyNumberOfPartitions) {
  const std::function<void(accounts&)> accesses[] = {
      [](accounts& all) { (void)all["visitors"].read(); },
      [](accounts& all) { (void)all["visitors"].siblings(); },
      [](accounts& all) { (void)all.revision("visitors"); },
      [](accounts& all) { all["visitors"].reset(); },
      [](accounts& all) { all["visitors"].erase(); },
      [](accounts& all) { (void)all.size(); },
      [](accounts& all) { (void)all.empty(); },
      [](accounts& all) { (void)all.scan(0, [](auto, auto) {}); },
      [](accounts& all) { all.clear(); }};
  declared = {.keys = {"z", "a"}};
  for (const auto partition : {partition_id{0, 1}, partition_id{3, 8}}) {
    view.shown_partition = partition;
    EXPECT_EQ(error_of([](accounts& all) { all["a"].edit(); }), "");
    for (const auto& each : accesses)
      EXPECT_THAT(error_of(each), testing::HasSubstr("declare_keys()"));
  }
}

TEST_F(PartitionGuard, RestrictsAHandlerToTheOnlyKeyOfItsClassWithoutAskingForItsKeys) {
  view.shown_partition = {};
  std::string written_key = "a";
  int declarations = 0;
  base.on<ledger::Deposit, ledger::Balance>(
      [&written_key](accounts& all, ledger::Deposit::Reader, ledger::Balance::Builder) {
        all[written_key].edit();
      });
  base.declare_keys<ledger::Deposit>([&declarations](auto) {
    ++declarations;
    return key_set{.keys = {"a"}};
  });
  base.classify<ledger::Deposit>(
      [](auto) { return request_class{.key = "a", .is_only_key = true}; });
  const auto deposit = [this] { return send<ledger::Deposit>(base, [](auto) {}); };

  EXPECT_EQ(deposit(), "");
  written_key = "b";
  EXPECT_THAT(deposit(), testing::HasSubstr("declare_keys()"));
  EXPECT_EQ(declarations, 0);
}

TEST_F(PartitionGuard, RejectsEveryKindOfWrite) {
  EXPECT_NE(error_of([](accounts& all) { all["visitors"].erase(); }), "");
  EXPECT_NE(error_of([](accounts& all) { all["visitors"].reset(); }), "");
  EXPECT_NE(error_of([](accounts& all) { all.put("visitors", 8, [](auto) {}); }), "");
}

TEST_F(PartitionGuard, RejectsAForeignReadWhateverIsDeclared) {
  const auto look = [](accounts& all) { EXPECT_FALSE(all["visitors"].exists()); };
  EXPECT_EQ(error_of([](accounts& all) { all["a"].edit(); }), "");
  EXPECT_THAT(error_of(look), testing::HasSubstr("cannot read outside its partition"));
  declared = all_partitions<ledger::Balance>([](const auto&, auto) {});
  EXPECT_THAT(error_of(look), testing::HasSubstr("cannot read outside its partition"));
  declared = {.keys = {"visitors"}};  // As from a node whose partition_by() differs.
  EXPECT_THAT(error_of(look), testing::HasSubstr("cannot read outside its partition"));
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
    return execute(bank, request.asReader(), view, *host.node(), {1000}).error.value();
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

TEST_F(HandlerException, IsLoggedWithTheKeyOfTheRequest) {
  service bank{"bank"};
  bank.on<ledger::Deposit, ledger::Balance>(
      [](ledger::Deposit::Reader deposit) { return deposit.getAccount(); },
      [](record<ledger::Account>&, ledger::Deposit::Reader, ledger::Balance::Builder) {
        fail_with_bug();
      });
  capnp::MallocMessageBuilder memory;
  auto request = memory.initRoot<message::Request>();
  request.setType(capnp::typeId<ledger::Deposit>());
  request.getBody().initAs<ledger::Deposit>().setAccount("order7");
  EXPECT_TRUE(execute(bank, request.asReader(), view, *host.node(), {1000}).error);
  EXPECT_EQ(host.log().matching("handler_error").at(0).fields.at("key"), "order7");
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

TEST_F(HandlerException, HasItsTextCutBetweenTwoCharacters) {
  const auto cause = rejection_of(
      [] { throw rejected{std::string(4095, 'x') + "\xc3\xab" + std::string(1u << 20, 'y')}; });
  EXPECT_EQ(cause.text, std::string(4095, 'x') + "...");
}

class HandlerLimits : public PartitionGuard {
 protected:
  HandlerLimits() { view.shown_partition = {}; }

  /// Executes a request whose reply has `bytes`. Returns the rejection text, or an empty string.
  std::string reply_error(unsigned bytes) {
    auto target = base;
    target.on<ledger::Deposit, ledger::Holder>(
        [bytes](ledger::Deposit::Reader, ledger::Holder::Builder reply) { reply.initName(bytes); });
    return send<ledger::Deposit>(target, [](auto) {});
  }
  static void store(accounts& all, int number) {
    all.put(std::to_string(number), 4000, [](auto account) { account.initOwner(30'000); });
  }
};

TEST_F(HandlerLimits, StopAtTheFirstChangeBeyondTheLimitEvenIfTheHandlerCatches) {
  const auto stubborn = [](accounts& all) {
    for (int i = 0; i < 100; ++i) try {
        store(all, i);
        all["small"].edit().setBalance(i);
      } catch (...) {
      }
    all.clear();
  };
  EXPECT_THAT(error_of(stubborn), testing::HasSubstr("the limit is 100000"));
  EXPECT_EQ(view.puts, 3);
  EXPECT_EQ(view.records.size(), 3u);
}

TEST_F(HandlerLimits, CountOpenRecordsUntilTheyAreClosed) {
  int opened = 0;
  const auto edit_many = [&](accounts& all) {
    for (; opened < 1000; ++opened) all[std::to_string(opened)].edit().initOwner(30'000);
  };
  EXPECT_THAT(error_of(edit_many), testing::HasSubstr("open records"));
  EXPECT_LT(opened, 50);
  const auto read_many = [](accounts& all) {
    for (int i = 0; i < 10'000; ++i, all.close()) (void)all[std::to_string(i)].exists();
  };
  EXPECT_EQ(error_of(read_many), "");
}

TEST_F(HandlerLimits, RefuseALargeReplyBeforeItIsAllocated) {
  EXPECT_EQ(reply_error(99'000), "");
  EXPECT_THAT(reply_error(500'000'000), testing::HasSubstr("the limit is 100000"));
  limits.reply_room = 1000;
  EXPECT_EQ(reply_error(900), "");
  EXPECT_THAT(reply_error(2000), testing::HasSubstr("memory_max"));
  EXPECT_EQ(reason, message::Reason::OVERLOADED);
}

TEST_F(HandlerLimits, StopAReadOnlyRequestAtItsFirstChange) {
  limits.read_only = true;
  const std::function<void(accounts&)> changes[] = {
      [](accounts& all) { store(all, 1); }, [](accounts& all) { all["a"].edit(); },
      [](accounts& all) { all["a"].erase(); }, [](accounts& all) { all.clear(); }};
  for (const auto& change : changes) {
    (void)error_of([&](accounts& all) {
      change(all);
      ADD_FAILURE() << "the handler has continued";
    });
    EXPECT_EQ(reason, message::Reason::NOT_READ_ONLY);
  }
}

TEST_F(HandlerLimits, RejectAWriteToAReservedKey) {
  for (const auto& key : {std::string{restore_marker_key},
                          entities::hidden_key{0, entities::section::pause, ""}.stored()})
    EXPECT_THAT(error_of([&](accounts& all) { all[key].edit(); }), testing::HasSubstr("reserved"));
  EXPECT_TRUE(view.records.empty());
}

}  // namespace
}  // namespace understudy::test
