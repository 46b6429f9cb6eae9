// Tests the lease file, which stores a node's most recent lease grant, on a simulated and on a real
// disk. Covers the detection of a lease file that was restored from a backup.
#include "actors/failover/active_passive/leases/lease_file.hpp"
#include "tests/support/disk_backends.hpp"

#include <gtest/gtest.h>

#include <array>

namespace understudy::active_passive {
namespace {

using namespace std::chrono_literals;

constexpr node_id first{1};
constexpr node_id second{2};

struct LeaseFile : testing::TestWithParam<test::disk_kind> {
  std::unique_ptr<test::disk_backend> world = test::make_disk(GetParam());
  disk& port = world->port();

  void save(std::uint64_t sequence, node_id holder, bool maintenance = false) {
    ASSERT_TRUE(save_lease_record(port, "web", {sequence, {{sequence}, holder}, maintenance}));
  }
  lease_record load() {
    auto loaded = load_lease_record(port, "web");
    EXPECT_TRUE(loaded) << loaded.error().text;
    return loaded ? *loaded : lease_record{};
  }
  std::vector<std::byte> bytes() {
    auto opened = port.open("web/promise", open_mode::read);
    std::vector<std::byte> all(static_cast<std::size_t>(*(*opened)->size()));
    EXPECT_TRUE((*opened)->read_at(0, all));
    return all;
  }
  /// Replaces the lease file by a newly created file with the given contents, as a restore from a
  /// backup does.
  void restore_backup(const std::vector<std::byte>& older) {
    ASSERT_TRUE(port.remove("web/promise"));
    auto created = port.open("web/promise", open_mode::create);
    ASSERT_TRUE((*created)->write_at(0, older));
    ASSERT_TRUE((*created)->sync());
  }
};

TEST_P(LeaseFile, LoadsMostRecentRecord) {
  EXPECT_EQ(load().sequence, 0u);
  save(1, first);
  save(2, second, true);
  EXPECT_EQ(load().grant, (rules::lease_grant{{2}, second}));
  EXPECT_TRUE(load().maintenance);
}

// The node may have granted the lease to another node after the backup was taken. The restored file
// therefore names no holder, and the node waits for a full lease duration before granting the lease
// to any node.
TEST_P(LeaseFile, RestoredBackupNamesNoHolder) {
  save(1, first);
  save(2, first);
  const auto backup = bytes();
  save(3, second);
  restore_backup(backup);
  const auto loaded = load();
  EXPECT_EQ(loaded.grant, (rules::lease_grant{{2}, {}}));
  const time_point start{1h};
  rules::lease_ledger ledger{loaded.grant, start, 100ms};
  EXPECT_EQ(ledger.evaluate({{4}, first}, start + 1ms), rules::grant_decision::rejected);
  EXPECT_NE(ledger.evaluate({{4}, first}, start + 101ms), rules::grant_decision::rejected);
}

TEST_P(LeaseFile, IsTrustedAgainAfterNextSave) {
  save(1, first);
  save(2, first);
  restore_backup(bytes());
  save(3, second);
  EXPECT_EQ(load().grant, (rules::lease_grant{{3}, second}));
}

INSTANTIATE_TEST_SUITE_P(On, LeaseFile,
                         testing::Values(test::disk_kind::simulated, test::disk_kind::live),
                         [](const auto& instance) { return test::disk_kind_name(instance.param); });

}  // namespace
}  // namespace understudy::active_passive
