// Unit tests for `record` and `records`, the typed access of request handlers to stored records.
#include <understudy/record.hpp>

#include "runtime/core/records/write_rules.hpp"
#include "tests/runtime/service/map_view.hpp"

#include <gtest/gtest.h>

#include "tests/runtime/service/ledger.capnp.h"

namespace understudy::test {
namespace {

using ledger::Account;

class Record : public testing::Test {
 protected:
  void store(const std::string& key, std::int64_t balance, const std::string& owner = "") {
    record<Account> account{view, key};
    account.edit().setBalance(balance);
    if (!owner.empty()) account.edit().setOwner(owner);
    account.flush();
    view.gets = view.puts = 0;
  }
  std::int64_t stored(const std::string& key) {
    record<Account> read{view, key};
    return read.exists() ? read.read().getBalance() : -1;
  }

  map_view view;
};

TEST_F(Record, MissingRecordReadsAsDefaults) {
  record<Account> r{view, "a"};
  EXPECT_FALSE(r.exists());
  EXPECT_EQ(r.read().getBalance(), 0);
  EXPECT_EQ(r.key(), "a");
  EXPECT_EQ(r.now_ms(), 1234);
}

TEST_F(Record, ReadingWritesNothing) {
  store("a", 5);
  record<Account> r{view, "a"};
  EXPECT_EQ(r.read().getBalance(), 5);
  EXPECT_EQ(r.read().getBalance(), 5);
  r.flush();
  EXPECT_EQ(view.puts, 0);
  EXPECT_EQ(view.gets, 1);
}

TEST_F(Record, EditStartsFromStoredValue) {
  store("a", 5, "ada");
  record<Account> r{view, "a"};
  r.edit().setBalance(6);
  EXPECT_EQ(r.read().getBalance(), 6);
  EXPECT_EQ(r.read().getOwner(), "ada");
  EXPECT_EQ(stored("a"), 5) << "the edit must not be stored before flush()";
  r.flush();
  EXPECT_EQ(stored("a"), 6);
}

TEST_F(Record, EditTwiceKeepsBothChanges) {
  record<Account> r{view, "a"};
  r.edit().setBalance(1);
  r.edit().setOwner("ada");
  r.flush();
  EXPECT_EQ(stored("a"), 1);
  EXPECT_EQ(view.puts, 1);
}

TEST_F(Record, EditCreatesRecord) {
  record<Account> r{view, "a"};
  r.edit();
  EXPECT_TRUE(r.exists());
  r.flush();
  EXPECT_EQ(stored("a"), 0);
}

TEST_F(Record, ResetDiscardsStoredValue) {
  store("a", 5, "ada");
  record<Account> r{view, "a"};
  r.reset().setBalance(7);
  EXPECT_FALSE(r.read().hasOwner());
  r.flush();
  EXPECT_EQ(stored("a"), 7);
  EXPECT_EQ(record<Account>(view, "a").read().getOwner(), "");
}

TEST_F(Record, ResetDiscardsEarlierEdit) {
  record<Account> r{view, "a"};
  r.edit().setOwner("ada");
  EXPECT_FALSE(r.reset().hasOwner());
}

TEST_F(Record, EraseRemovesRecordAndPendingEdit) {
  store("a", 5);
  record<Account> r{view, "a"};
  r.edit().setBalance(6);
  r.erase();
  EXPECT_FALSE(r.exists());
  EXPECT_EQ(r.read().getBalance(), 0);
  r.flush();
  EXPECT_TRUE(view.records.empty());
}

TEST_F(Record, EditAfterEraseStartsFromDefaults) {
  store("a", 5, "ada");
  record<Account> r{view, "a"};
  r.erase();
  EXPECT_FALSE(r.edit().hasOwner());
  r.flush();
  EXPECT_EQ(stored("a"), 0);
}

TEST_F(Record, RemainsUsableAfterFlush) {
  record<Account> r{view, "a"};
  r.edit().setBalance(1);
  r.flush();
  EXPECT_EQ(r.read().getBalance(), 1);
  r.edit().setBalance(r.read().getBalance() + 1);
  r.flush();
  EXPECT_EQ(stored("a"), 2);
}

TEST_F(Record, RepeatedReadsOfLargeValueHitNoTraversalLimit) {
  store("a", 1, std::string(1u << 20, 'o'));
  record<Account> r{view, "a"};
  std::size_t sum = 0;
  for (int i = 0; i < 200; ++i) sum += r.read().getOwner().size();
  EXPECT_EQ(sum, 200u << 20);
}

TEST_F(Record, ReadingCorruptValueThrows) {
  view.records["a"] = std::string(64, '\x5a');
  record<Account> r{view, "a"};
  EXPECT_THROW((void)r.read(), kj::Exception);
}

TEST_F(Record, NeedsNoReaderOnlyIfAllItsPointersStayInside) {
  store("a", 5, "ada");
  auto bytes = view.records.at("a");
  const auto root = root_without_reader(bytes);
  ASSERT_TRUE(root);
  EXPECT_EQ(root->getAs<Account>().getOwner(), "ada");
  EXPECT_FALSE(root_without_reader(""));

  // The words are the segment table, the root pointer, the balance, and the pointer to the owner,
  // whose second half has the length.
  bytes.at(3 * sizeof(capnp::word) + 5) = '\x7f';
  EXPECT_FALSE(root_without_reader(bytes));
}

class TypedRecords : public Record {};

TEST_F(TypedRecords, ReturnSameObjectForSameKey) {
  records<Account> all{view};
  all["a"].edit().setBalance(1);
  EXPECT_EQ(&all["a"], &all["a"]);
  EXPECT_EQ(all["a"].read().getBalance(), 1);
}

TEST_F(TypedRecords, PutReplacesOpenRecord) {
  store("a", 5, "ada");
  records<Account> all{view};
  all["a"].edit().setBalance(6);
  const std::string owner(5000, 'o');
  all.put("a", 1, [&](Account::Builder fresh) {  // The value exceeds the size hint of 1 word.
    fresh.setBalance(7);
    fresh.setOwner(owner);
  });
  EXPECT_EQ(all["a"].read().getOwner(), owner);
  all["a"].edit().setOwner("eve");
  all.put("a", 4, [](Account::Builder fresh) { fresh.setBalance(8); });
  all.flush();
  EXPECT_EQ(stored("a"), 8);
  EXPECT_FALSE(record<Account>(view, "a").read().hasOwner());
}

TEST_F(TypedRecords, SizeIncludesUnflushedChanges) {
  store("a", 1);
  records<Account> all{view};
  all["b"].edit().setBalance(2);
  EXPECT_EQ(all.size(), 2u);
  all["a"].erase();
  EXPECT_EQ(all.size(), 1u);
}

TEST_F(TypedRecords, ScanIncludesUnflushedChanges) {
  store("a", 1);
  records<Account> all{view};
  all["a"].edit().setBalance(10);
  all["b"].edit().setBalance(20);
  std::string scanned;
  (void)all.scan(0, [&](std::string_view key, Account::Reader account) {
    scanned += std::string{key} + std::to_string(account.getBalance());
  });
  EXPECT_EQ(scanned, "a10b20");
}

TEST_F(TypedRecords, MayBeChangedAndKeptInsideAScan) {
  store("a", 1);
  store("b", 7);
  store("c", 3);
  records<Account> all{view};
  std::vector<std::string_view> keys;
  Account::Reader richest;
  (void)all.scan(0, [&](std::string_view key, Account::Reader account) {
    keys.push_back(key);
    if (account.getBalance() > richest.getBalance()) richest = account;
    all["c"].erase();
    all.put(key, 8, [&](auto out) { out.setBalance(account.getBalance() + 1); });
  });
  EXPECT_EQ(keys, (std::vector<std::string_view>{"a", "b"}));
  EXPECT_EQ(richest.getBalance(), 7);
  EXPECT_EQ(stored("a"), 2);
  EXPECT_EQ(stored("b"), 8);
}

TEST_F(TypedRecords, AreLoadedOnceByAScanThatEditsThem) {
  store("a", 1);
  store("b", 7, std::string(1000, 'o'));
  records<Account> all{view};
  std::vector<Account::Reader> shown;
  (void)all.scan(0, [&](std::string_view, Account::Reader account) { shown.push_back(account); });
  all["a"].edit().setBalance(2);
  all["b"].edit().setBalance(8);
  all.flush();
  EXPECT_EQ(view.gets, 2);
  ASSERT_EQ(shown.size(), 2u);
  EXPECT_EQ(shown[0].getBalance(), 1);
  EXPECT_EQ(shown[1].getOwner().size(), 1000u);
}

TEST_F(TypedRecords, ShowAScanTheChangesThatItsCallbackHasMade) {
  using accounts = records<Account>;
  const auto scan_with = [&](const std::function<void(accounts&)>& change) {
    store("a", 1);
    store("b", 2);
    accounts all{view};
    std::string scanned;
    (void)all.scan(0, [&](std::string_view key, Account::Reader account) {
      scanned += std::string{key} + std::to_string(account.getBalance());
      if (key == "a") change(all);
    });
    return scanned;
  };
  const auto put = [](accounts& all) { all.put("b", 8, [](auto out) { out.setBalance(3); }); };
  const auto close_and_put = [&](accounts& all) {
    all.close();
    put(all);
  };
  EXPECT_EQ(scan_with(put), "a1b3");
  EXPECT_EQ(scan_with(close_and_put), "a1b3");
  EXPECT_EQ(scan_with([](accounts& all) { all["b"].edit().setBalance(4); }), "a1b4");
  EXPECT_EQ(scan_with([](accounts& all) { all.clear(); }), "a1");
}

TEST_F(TypedRecords, KeepTheUnknownFieldsOfARecordThatAScanHasShown) {
  store("a", 1, "ada");
  records<ledger::Balance> all{view};  // Like an older version of Account, which lacks the owner.
  (void)all.scan(0, [](auto, auto) {});
  all["a"].reset().setAmount(2);
  EXPECT_THROW(all.flush(), dropped_field_error);
}

TEST_F(TypedRecords, RemainEditableAfterSize) {
  records<Account> all{view};
  auto& a = all["a"];
  a.edit().setBalance(1);
  EXPECT_EQ(all.size(), 1u);
  a.edit().setBalance(a.read().getBalance() + 1);
  all.flush();
  EXPECT_EQ(stored("a"), 2);
}

TEST_F(TypedRecords, BuilderStaysValidAcrossSizeAndScan) {
  records<Account> all{view};
  auto a = all["a"].edit();
  a.setBalance(1);
  a.setBalance(static_cast<std::int64_t>(all.size()) + 5);
  (void)all.scan(0, [](auto, auto) {});
  a.setOwner("ada");
  all.flush();
  EXPECT_EQ(stored("a"), 6);
  EXPECT_EQ(record<Account>(view, "a").read().getOwner(), "ada");
}

TEST_F(TypedRecords, ClearRemovesAllAndKeepsReferencesValid) {
  store("a", 1, "ada");
  records<Account> all{view};
  auto& a = all["a"];
  auto& b = all["b"];
  a.edit().setBalance(5);
  b.edit().setBalance(5);
  all.clear();
  EXPECT_EQ(all.size(), 0u);
  EXPECT_FALSE(a.exists());
  EXPECT_FALSE(a.edit().hasOwner());
  all.flush();
  EXPECT_EQ(stored("a"), 0);
  EXPECT_EQ(stored("b"), -1);
}

TEST_F(Record, StoresOnlyTheDataThatItStillRefersTo) {
  store("a", 1, std::string(100'000, 'x'));
  store("a", 2, "ann");
  store("b", 2, "ann");
  EXPECT_EQ(view.records.at("a"), view.records.at("b"));
}

}  // namespace
}  // namespace understudy::test
