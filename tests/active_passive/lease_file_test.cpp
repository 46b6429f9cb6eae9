// The file of a node's last promise, and an older copy of it that was put back alone.
#include "actors/active_passive/lease_file.hpp"
#include "tests/disk/disk_backends.hpp"

#include <gtest/gtest.h>

#include <array>

namespace understudy::active_passive {
namespace {

using namespace std::chrono_literals;

constexpr node_id first{1};
constexpr node_id second{2};

struct PromiseFile : testing::TestWithParam<test::disk_kind> {
  std::unique_ptr<test::disk_world> world = test::make_disk(GetParam());
  disk& port = world->port();

  void keep(std::uint64_t sequence, node_id holder, bool maintenance = false) {
    ASSERT_TRUE(save_lease_record(port, "web", {sequence, {{sequence}, holder}, maintenance}));
  }
  lease_record load() {
    auto kept = load_lease_record(port, "web");
    EXPECT_TRUE(kept) << kept.error().text;
    return kept ? *kept : lease_record{};
  }
  std::vector<std::byte> bytes() {
    auto opened = port.open("web/promise", open_mode::read);
    std::vector<std::byte> all(static_cast<std::size_t>(*(*opened)->size()));
    EXPECT_TRUE((*opened)->read_at(0, all));
    return all;
  }
  /// As a backup does: the file is made anew.
  void put_back(const std::vector<std::byte>& older) {
    ASSERT_TRUE(port.remove("web/promise"));
    auto made = port.open("web/promise", open_mode::create);
    ASSERT_TRUE((*made)->write_at(0, older));
    ASSERT_TRUE((*made)->sync());
  }
};

TEST_P(PromiseFile, HasTheNewest) {
  EXPECT_EQ(load().sequence, 0u);
  keep(1, first);
  keep(2, second, true);
  EXPECT_EQ(load().grant, (rules::lease_grant{{2}, second}));
  EXPECT_TRUE(load().maintenance);
}

// It may have promised another node since: what it grants at once after a start, it grants to
// nobody now.
TEST_P(PromiseFile, OfAnOlderCopyNamesNoHolder) {
  keep(1, first);
  keep(2, first);
  const auto backup = bytes();
  keep(3, second);
  put_back(backup);
  const auto kept = load();
  EXPECT_EQ(kept.grant, (rules::lease_grant{{2}, {}}));
  const time_point start{1h};
  rules::lease_ledger book{kept.grant, start, 100ms};
  EXPECT_EQ(book.evaluate({{4}, first}, start + 1ms), rules::grant_decision::rejected);
  EXPECT_NE(book.evaluate({{4}, first}, start + 101ms), rules::grant_decision::rejected);
}

TEST_P(PromiseFile, IsNoCopyOnceItWasWrittenAnew) {
  keep(1, first);
  keep(2, first);
  put_back(bytes());
  keep(3, second);
  EXPECT_EQ(load().grant, (rules::lease_grant{{3}, second}));
}

INSTANTIATE_TEST_SUITE_P(On, PromiseFile,
                         testing::Values(test::disk_kind::simulated, test::disk_kind::live),
                         [](const auto& of) { return test::to_string(of.param); });

}  // namespace
}  // namespace understudy::active_passive
