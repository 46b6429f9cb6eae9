// Unit tests for `service`: handler lookup, atomic execution of requests, periodic tasks, record
// kinds and validation.
#include <understudy/service.hpp>

#include "tests/runtime/service/map_view.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/runtime/service/ledger.capnp.h"

namespace understudy::test {
namespace {

using ledger::Account;
using ledger::Balance;
using ledger::Deposit;
using ledger::Holder;
using ledger::Register;
using ledger::Registered;
using ledger::Transfer;

service bank() {
  service s{"bank"};
  s.on<Deposit, Balance>(
      [](Deposit::Reader deposit) { return deposit.getAccount(); },
      [](record<Account>& account, Deposit::Reader deposit, Balance::Builder reply) {
        account.edit().setBalance(account.read().getBalance() + deposit.getAmount());
        if (deposit.getAmount() < 0) throw rejected{"a deposit is not negative"};
        reply.setAmount(account.read().getBalance());
      });
  s.on<Transfer, Balance>(
      [](records<Account>& all, Transfer::Reader transfer, Balance::Builder reply) {
        auto& from = all[std::string_view{transfer.getFrom().cStr()}];
        auto& to = all[std::string_view{transfer.getTo().cStr()}];
        from.edit().setBalance(from.read().getBalance() - transfer.getAmount());
        to.edit().setBalance(to.read().getBalance() + transfer.getAmount());
        if (from.read().getBalance() < 0) throw rejected{"not enough"};
        reply.setAmount(from.read().getBalance());
      });
  return s;
}

class Service : public testing::Test {
 protected:
  template <class Request, class Fill>
  std::int64_t call(Fill fill) {
    capnp::MallocMessageBuilder request;
    fill(request.initRoot<Request>());
    capnp::MallocMessageBuilder reply;
    const auto* found = tested.find(capnp::typeId<Request>());
    found->run(view, request.getRoot<capnp::AnyPointer>().asReader(), reply);
    return reply.getRoot<Balance>().getAmount();
  }
  std::int64_t deposit(const std::string& account, std::int64_t amount) {
    return call<Deposit>([&](Deposit::Builder request) {
      request.setAccount(account);
      request.setAmount(amount);
    });
  }
  std::int64_t transfer(const std::string& from, const std::string& to, std::int64_t amount) {
    return call<Transfer>([&](Transfer::Builder request) {
      request.setFrom(from);
      request.setTo(to);
      request.setAmount(amount);
    });
  }
  std::int64_t balance(const std::string& key) {
    return record<Account>(view, key).read().getBalance();
  }

  service tested = bank();
  map_view view;
};

TEST_F(Service, FindsRequestsByTypeAndName) {
  ASSERT_NE(tested.find("Deposit"), nullptr);
  EXPECT_EQ(tested.find("Deposit")->id, capnp::typeId<Deposit>());
  EXPECT_EQ(tested.find("Deposits"), nullptr);
  EXPECT_EQ(tested.find(std::uint64_t{7}), nullptr);
  EXPECT_EQ(tested.requests().size(), 2u);
  EXPECT_EQ(tested.name(), "bank");
}

TEST_F(Service, ExecutesARequestOnItsRecord) {
  EXPECT_EQ(deposit("a", 3), 3);
  EXPECT_EQ(deposit("a", 4), 7);
  EXPECT_EQ(balance("a"), 7);
}

TEST_F(Service, StoresNothingWhenItsHandlerThrows) {
  deposit("a", 3);
  const auto before = view.records;
  EXPECT_THROW(deposit("a", -1), rejected);
  EXPECT_EQ(view.records, before);
}

TEST_F(Service, ChangesSeveralRecordsTogether) {
  deposit("a", 10);
  EXPECT_EQ(transfer("a", "b", 4), 6);
  EXPECT_EQ(balance("a"), 6);
  EXPECT_EQ(balance("b"), 4);
}

TEST_F(Service, StoresNoneOfSeveralRecordsWhenItsHandlerThrows) {
  deposit("a", 1);
  const auto before = view.records;
  EXPECT_THROW(transfer("a", "b", 4), rejected);
  EXPECT_EQ(view.records, before);
}

TEST_F(Service, SameKeyTwiceRefersToOneRecord) {
  deposit("a", 5);
  EXPECT_EQ(transfer("a", "a", 4), 5);
  EXPECT_EQ(balance("a"), 5);
}

TEST_F(Service, RejectsBodyOfWrongType) {
  capnp::MallocMessageBuilder request;
  request.initRoot<capnp::AnyPointer>().initAs<capnp::List<std::uint64_t>>(3);
  capnp::MallocMessageBuilder reply;
  EXPECT_THROW(
      tested.find("Deposit")->run(view, request.getRoot<capnp::AnyPointer>().asReader(), reply),
      kj::Exception);
  EXPECT_TRUE(view.records.empty());
}

TEST_F(Service, RunsPeriodicTaskOverAllRecords) {
  tested.every(std::chrono::milliseconds{100}, [](records<Account>& all) {
    all["interest"].edit().setBalance(static_cast<std::int64_t>(all.size()));
  });
  deposit("a", 1);
  tested.periodic_tasks().at(0).run(view);
  EXPECT_EQ(balance("interest"), 2)
      << "the size includes the new record, because edit() runs first";
}

// The following tests cover common misuses of on() that once failed silently.

/// Returns a service that stores Account records and Holder records under the same keys.
service bank_with_holders() {
  auto s = bank();
  s.on<Register, Registered>(
      [](Register::Reader r) { return r.getAccount(); },
      [](record<Holder>& holder, Register::Reader r, Registered::Builder reply) {
        reply.setHolder(holder.read().getName());
        if (r.getName().size() > 0) holder.edit().setName(r.getName());
      });
  return s;
}

struct SeveralKinds : Service {
  SeveralKinds() { tested = bank_with_holders().kind<Holder>("holder"); }

  std::string former_holder(const std::string& account, const std::string& name) {
    capnp::MallocMessageBuilder request;
    auto body = request.initRoot<Register>();
    body.setAccount(account);
    body.setName(name);
    capnp::MallocMessageBuilder reply;
    tested.find("Register")->run(view, request.getRoot<capnp::AnyPointer>().asReader(), reply);
    return reply.getRoot<Registered>().getHolder().cStr();
  }
};

TEST_F(SeveralKinds, HaveSeparateKeySpaces) {
  deposit("a", 3);
  EXPECT_EQ(former_holder("a", "ann"), "");
  EXPECT_EQ(former_holder("a", ""), "ann");
  EXPECT_EQ(deposit("a", 4), 7);
  EXPECT_EQ(balance("a"), 7) << "the keys of the unnamed kind must stay unchanged";
}

TEST_F(SeveralKinds, AreCountedScannedAndClearedSeparately) {
  deposit("a", 3);
  deposit("b", 3);
  (void)former_holder("a", "ann");
  std::uint64_t accounts = 0;
  std::vector<std::string> holders;
  tested
      .every(std::chrono::milliseconds{100},
             [&](records<Account>& all) {
               accounts = all.size();
               all.clear();
             })
      .every(std::chrono::milliseconds{100}, [&](records<Holder>& all) {
        (void)all.scan(0, [&](std::string_view key, Holder::Reader) { holders.emplace_back(key); });
      });
  for (const auto& each : tested.periodic_tasks()) each.run(view);
  EXPECT_EQ(accounts, 2u);
  EXPECT_EQ(holders, std::vector<std::string>{"a"});
}

TEST_F(SeveralKinds, FailValidationWithoutDistinctNames) {
  EXPECT_TRUE(tested.validate());
  EXPECT_THAT(bank_with_holders().validate().error().text,
              testing::AllOf(testing::HasSubstr("Account and Holder have the same keys"),
                             testing::HasSubstr("kind<Holder>(")));
  EXPECT_TRUE(bank_with_holders().kind<Holder>("").validate())
      << "an empty name leaves the separation of keys to the handlers";
  EXPECT_THAT(bank_with_holders().kind<Holder>("x").kind<Account>("x").validate().error().text,
              testing::HasSubstr("both named"));
}

TEST_F(Service, RejectsTwoHandlersForOneRequest) {
  EXPECT_TRUE(tested.validate());
  tested.on<Deposit, Balance>([](records<Account>&, Deposit::Reader, Balance::Builder) {});
  EXPECT_EQ(tested.validate().error().text,
            "service bank has two handlers for Deposit: remove one");
}

TEST(CompositeKey, DiffersForDifferentComponents) {
  EXPECT_EQ(composite_key("ann", std::string{"shoes"}, 7), "ann/shoes/7");
  EXPECT_NE(composite_key("a/b", "c"), composite_key("a", "b/c"));
  EXPECT_NE(composite_key("a\\", "b"), composite_key("a", "\\b"));
  EXPECT_NE(composite_key("a\\/", "b"), composite_key("a\\", "/b"));
  EXPECT_NE(composite_key("a", ""), composite_key("a"));
  EXPECT_EQ(composite_key(capnp::Text::Reader{"x"}, "y"), "x/y");
}

}  // namespace
}  // namespace understudy::test
