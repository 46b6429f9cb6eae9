// Opens the golden data directory (tests/data/formats/README.md) as a starting node does. These
// tests fail when a file format changes.
#include "actors/replication/leader_follower/open_store.hpp"
#include "actors/replication/leader_follower/recovery/truncation_journal.hpp"
#include "actors/replication/losses/loss_files.hpp"
#include "actors/replication/replica/partition_files.hpp"
#include "runtime/live/posix/live_disk.hpp"
#include "runtime/storage/log/segment_files.hpp"
#include "runtime/storage/snapshot/snapshot_format.hpp"
#include "tests/runtime/storage/log/log_harness.hpp"
#include "tests/support/temporary_directory.hpp"

#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>

namespace understudy::test {

using namespace raft;
namespace {

class no_lines final : public log_sink {
 public:
  void write(severity, std::string_view, std::initializer_list<log_field>) override {}
};

class odd_numbers final : public random_source {
 public:
  std::uint64_t next() override { return last_ += 2; }
  std::uint64_t secret() override { return next(); }

 private:
  std::uint64_t last_ = 1;
};

std::string golden_directory() {
  const auto* sources = std::getenv("UNDERSTUDY_SOURCE_DIR");
  if (sources == nullptr) throw std::runtime_error{"UNDERSTUDY_SOURCE_DIR is not set"};
  return std::string{sources} + "/tests/data/formats/version-1";
}

class GoldenFiles : public testing::Test {
 protected:
  GoldenFiles() {
    std::filesystem::copy(golden_directory(), home_.path(),
                          std::filesystem::copy_options::recursive);
    auto opened = live_disk::open_directory(home_.path());
    if (!opened) throw std::runtime_error{opened.error().text};
    disk_ = *opened;
    ports_.disk = disk_;
    ports_.executor = jobs_;
    ports_.clock = std::make_shared<log_clock>();
    ports_.random = std::make_shared<odd_numbers>();
    ports_.log = std::make_shared<no_lines>();
  }

  void open() {
    replica_limits limits;
    limits.log.segment_bytes = 1u << 16;
    auto opened = open_store(ports_, "kv/log", limits, memory_engine());
    if (!opened) throw std::runtime_error{opened.error().text};
    store_ = std::move(*opened);
    store_->log->attach(new_owner(), {});
    store_->losses->attach(new_owner(), [](const loss_journal&) {});
    jobs_->run_all();
  }
  void close() {
    jobs_->run_all();
    store_.reset();
  }
  std::string value_of(std::string_view key) const {
    const auto found = store_->state->get(key);
    return found ? std::string{*found} : "none";
  }

  const temporary_directory home_;
  std::shared_ptr<live_disk> disk_;
  std::shared_ptr<manual_executor> jobs_ = std::make_shared<manual_executor>();
  ports ports_;
  std::unique_ptr<replica_store> store_;
};

TEST_F(GoldenFiles, ContainRecordsAndSessions) {
  open();
  EXPECT_EQ(store_->epoch(), epoch{2});
  EXPECT_EQ(store_->log->vote().candidate, node_id{2});
  EXPECT_EQ(store_->log->last_index(), log_index{4});
  EXPECT_EQ(store_->log->last_epoch(), epoch{2});
  EXPECT_EQ(store_->commit, log_index{3});
  EXPECT_EQ(store_->state->size(), 3u);
  EXPECT_EQ(value_of("x"), "1");
  EXPECT_EQ(value_of("y"), "2");
  EXPECT_EQ(value_of("z"), "3");
  for (std::uint64_t i = 1; i <= 3; ++i) {
    const auto* reply = store_->sessions.find({7}, {i});
    ASSERT_NE(reply, nullptr) << i;
    EXPECT_EQ(*reply, "reply " + std::to_string(i));
  }
  EXPECT_EQ(store_->losses->lost_count(loss_kind::ACKNOWLEDGED), 1u);
  store_->commit_up_to({4});
  EXPECT_EQ(value_of("w"), "4");
}

// The loss journal needs the original request of an uncommitted entry.
TEST_F(GoldenFiles, ContainRequestsOfUncommittedTail) {
  open();
  ASSERT_EQ(store_->unapplied.size(), 1u);
  node_context node;
  node.ports = ports_;
  const auto losses = losses_of(store_->unapplied.front(), "kv", {}, node, "");
  ASSERT_EQ(losses.size(), 1u);
  EXPECT_EQ(losses.front().keys, std::vector<std::string>{"w"});
  EXPECT_EQ(losses.front().type, 0xfeedu);
  EXPECT_EQ(losses.front().body, (std::string{"put w 4"} + std::string(9, '\0')));
}

TEST_F(GoldenFiles, AcceptNewEntries) {
  open();
  store_->append(encode_entry({5}, {2}, {}));
  close();
  open();
  EXPECT_EQ(store_->log->last_index(), log_index{5});
  store_->commit_up_to({5});
  EXPECT_EQ(value_of("w"), "4");
}

TEST_F(GoldenFiles, ContainRecoveryState) {
  auto own = load_recovery_state(*disk_, "kv/MANIFEST");
  ASSERT_TRUE(own) << own.error().text;
  EXPECT_EQ(own->disk_id, 0xd15cu);
  EXPECT_EQ(own->initial_members, (std::vector<initial_member>{{{1}, 0xd15c}, {{2}, 0xd25c}}));
  EXPECT_EQ(own->kind, recovery_kind::recovering);
  EXPECT_TRUE(own->votes_intact);
  EXPECT_FALSE(own->witness);
}

// The lost manifest may have recorded that the replica lacks acknowledged entries or votes.
TEST_F(GoldenFiles, OpenAsRecoveringWithoutTheReplicasManifest) {
  ASSERT_TRUE(disk_->remove("kv/MANIFEST"));
  for (int start = 0; start < 2; ++start) {
    open();
    EXPECT_EQ(store_->recovery.kind, recovery_kind::recovering);
    EXPECT_FALSE(store_->recovery.can_vote());
    EXPECT_EQ(store_->log->last_index(), log_index{4}) << "the log is kept";
    close();
  }
}

TEST_F(GoldenFiles, ContainIdentityMembersAndLosses) {
  EXPECT_TRUE(claim_directory(*disk_, "demo", "a"));
  EXPECT_EQ(claim_directory(*disk_, "demo", "b").error().code, errc::wrong_owner);
  open();
  EXPECT_EQ(to_string(store_->configurations.latest()), "a, b; learner c");
  EXPECT_EQ(store_->configurations.latest().index(), log_index{1});
  std::vector<loss> losses;
  auto read = read_loss_files(
      *disk_, "kv/losses",
      {[&](const loss& what) { losses.push_back(what); }, [](const loss_update&) {}});
  ASSERT_TRUE(read);
  EXPECT_EQ(read->unreadable_bytes, 0u);
  ASSERT_EQ(losses.size(), 1u);
  EXPECT_EQ(losses.front().key, (loss_key{{1}, {3}, 0}));
  EXPECT_EQ(losses.front().keys, std::vector<std::string>{"z"});
  EXPECT_EQ(losses.front().reason, "leader b of epoch 2 does not have it");
  EXPECT_EQ(losses.front().body, "put z cut off   ");
}

TEST_F(GoldenFiles, ContainClusterIdAndPartitionCount) {
  EXPECT_EQ(load_cluster_id(*disk_), cluster_id{0xc1d});
  EXPECT_EQ(*stored_partition_count(*disk_, "tags/replicas"), 8u);
}

}  // namespace
}  // namespace understudy::test
