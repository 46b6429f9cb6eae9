// Tests the files of the loss journal, which records lost writes, on a real disk and on the
// simulated disk.
#include "actors/replication/losses/conflict_list.hpp"
#include "tests/actors/replication/losses/sample_losses.hpp"
#include "tests/support/disk_backends.hpp"

#include <gtest/gtest.h>

#include <memory>

namespace understudy::test {
namespace {

using lines = std::vector<std::string>;
constexpr std::uint64_t plenty = 1u << 20;

struct LossFiles : testing::TestWithParam<disk_kind> {
  std::unique_ptr<disk_backend> backend = make_disk(GetParam());
  std::shared_ptr<disk> port{&backend->port(), [](disk*) {}};

  loss_writer writer(std::uint64_t bytes_max = plenty,
                     loss_file_kind kind = loss_file_kind::losses) {
    return {port, "kv/losses", kind, bytes_max};
  }
  lines read() { return read_losses(*port, "kv/losses").lines; }
  lines names() { return *port->list("kv/losses"); }
  static status append(loss_writer& to, const loss& lost_write) {
    const std::vector<std::string> entries{encode(lost_write)};
    return to.append(entries);
  }
};

TEST_P(LossFiles, AreNotCreatedWithoutALoss) {
  EXPECT_EQ(read(), lines{});
  auto nothing = writer();
  ASSERT_TRUE(nothing.append({}));
  EXPECT_EQ(names(), lines{}) << "no file without a loss";
}

TEST_P(LossFiles, ShareTheirDirectoryWithTheConflictList) {
  const auto list = [this] { return *read_conflict_list(*port, "kv/losses"); };
  EXPECT_TRUE(list().empty());
  ASSERT_TRUE(write_conflict_list(*port, "kv/losses", {1, {{"x", 7, true}, {"y", 2, false}}}));
  EXPECT_EQ(list().unresolved_count, 1u);
  ASSERT_EQ(list().records.size(), 2u);
  EXPECT_EQ(list().records[0].key, "x");
  EXPECT_EQ(list().records[0].conflicts, 7u);
  EXPECT_TRUE(list().records[0].unresolved);
  EXPECT_EQ(read(), lines{}) << "no loss";
  ASSERT_TRUE(write_conflict_list(*port, "kv/losses", {}));
  EXPECT_EQ(names(), lines{});
}

// One key has many conflicts, and thousands of other keys have one conflict each.
TEST(ConflictCounter, FindsTheRecordWithTheMostConflicts) {
  conflict_counter counts;
  for (int i = 0; i < 5000; ++i) {
    counts.add(std::to_string(i));
    if (i % 10 == 0) counts.add("busy");
  }
  const auto all = counts.top_records([](const std::string& key) { return key == "busy"; });
  EXPECT_LE(all.size(), conflict_counter::listed_keys_max);
  EXPECT_EQ(all.front().key, "busy");
  EXPECT_TRUE(all.front().unresolved);
  EXPECT_GT(all.front().conflicts, 10u);
}

TEST_P(LossFiles, RoundTripEveryFieldOfALoss) {
  auto to = writer();
  ASSERT_TRUE(append(to, sample_loss(3, 9, 2)));
  std::vector<loss> found;
  ASSERT_TRUE(read_loss_files(*port, "kv/losses",
                              {[&](loss lost_write) { found.push_back(std::move(lost_write)); },
                               [](const loss_update&) {}}));
  ASSERT_EQ(found.size(), 1u);
  const auto expected = sample_loss(3, 9, 2);
  EXPECT_EQ(found[0].key, expected.key);
  EXPECT_EQ(found[0].kind, expected.kind);
  EXPECT_EQ(found[0].service, expected.service);
  EXPECT_EQ(found[0].origin_node, expected.origin_node);
  EXPECT_EQ(found[0].node, expected.node);
  EXPECT_EQ(found[0].reason, expected.reason);
  EXPECT_EQ(found[0].executed_at_ms, expected.executed_at_ms);
  EXPECT_EQ(found[0].lost_at_ms, expected.lost_at_ms);
  EXPECT_EQ(found[0].session, expected.session);
  EXPECT_EQ(found[0].sequence, expected.sequence);
  EXPECT_EQ(found[0].keys, expected.keys);
  EXPECT_EQ(found[0].type, expected.type);
  EXPECT_EQ(found[0].body, expected.body);
}

TEST_P(LossFiles, EachWriterCreatesItsOwnFile) {
  auto first = writer();
  ASSERT_TRUE(append(first, sample_loss(1, 1)));
  ASSERT_TRUE(append(first, sample_loss(1, 2)));
  auto second = writer();
  ASSERT_TRUE(append(second, sample_loss(2, 3)));
  EXPECT_EQ(names().size(), 2u);
  EXPECT_EQ(read(), (lines{"loss 1 1 0", "loss 1 2 0", "loss 2 3 0"}));
}

TEST_P(LossFiles, ReplaysAreReadAfterTheLosses) {
  auto replays = writer(plenty, loss_file_kind::replays);
  const std::vector<std::string> update{
      encode(loss_update{{{1}, {1}, 0}, loss_state::REPLAYED, 5})};
  ASSERT_TRUE(replays.append(update));
  auto to = writer();
  ASSERT_TRUE(append(to, sample_loss(1, 1)));
  EXPECT_EQ(read(), (lines{"loss 1 1 0", "mark 1 1 replayed"}));
}

// A restored backup of the replay file lacks the newest replays. If the restore went undetected,
// those requests would be submitted a second time.
TEST_P(LossFiles, DetectAReplayFileRestoredFromABackup) {
  auto to = writer();
  ASSERT_TRUE(append(to, sample_loss(1, 1)));
  ASSERT_TRUE(append(to, sample_loss(1, 2)));
  auto replays = writer(plenty, loss_file_kind::replays);
  const auto replayed = [&](std::uint64_t index) {
    const std::vector<std::string> update{
        encode(loss_update{{{1}, {index}, 0}, loss_state::REPLAYED, 5})};
    ASSERT_TRUE(replays.append(update));
  };
  replayed(1);
  std::string path;
  for (const auto& name : names())
    if (name.ends_with(".replays")) path = "kv/losses/" + name;
  std::vector<std::byte> backup;
  {
    auto opened = port->open(path, open_mode::read);
    ASSERT_TRUE(opened);
    backup.resize(static_cast<std::size_t>(*(*opened)->size()));
    ASSERT_TRUE((*opened)->read_at(0, backup));
  }
  replayed(2);
  EXPECT_FALSE(read_losses(*port, "kv/losses").files.has_copied_file);
  ASSERT_TRUE(port->remove(path));
  auto restored = port->open(path, open_mode::create);
  ASSERT_TRUE(restored);
  ASSERT_TRUE((*restored)->write_at(0, backup));
  const auto seen = read_losses(*port, "kv/losses");
  EXPECT_EQ(seen.lines, (lines{"loss 1 1 0", "loss 1 2 0", "mark 1 1 replayed"}));
  EXPECT_TRUE(seen.files.has_copied_file) << "loss 1 2 counts as uncertain";
}

TEST_P(LossFiles, CountATornTailAndContinueInAnotherFile) {
  auto first = writer();
  ASSERT_TRUE(append(first, sample_loss(1, 1)));
  ASSERT_TRUE(append(first, sample_loss(1, 2)));
  {
    auto torn = port->open("kv/losses/" + names().at(0), open_mode::read_write);
    ASSERT_TRUE(torn);
    ASSERT_TRUE((*torn)->truncate(*(*torn)->size() - 5));
  }
  auto second = writer();
  ASSERT_TRUE(append(second, sample_loss(1, 2)));
  const auto seen = read_losses(*port, "kv/losses");
  EXPECT_EQ(seen.lines, (lines{"loss 1 1 0", "loss 1 2 0"}));
  EXPECT_GT(seen.files.unreadable_bytes, 0u);
}

TEST_P(LossFiles, DetectACorruptByte) {
  auto to = writer();
  ASSERT_TRUE(append(to, sample_loss(1, 1)));
  auto opened = port->open("kv/losses/" + names().at(0), open_mode::read_write);
  ASSERT_TRUE(opened);
  const auto size = *(*opened)->size();
  std::byte last[1];
  ASSERT_TRUE((*opened)->read_at(size - 20, last));
  last[0] ^= std::byte{1};
  ASSERT_TRUE((*opened)->write_at(size - 20, last));
  const auto seen = read_losses(*port, "kv/losses");
  EXPECT_EQ(seen.lines, lines{});
  EXPECT_EQ(seen.files.unreadable_bytes, size - 48) << "all bytes after the file header";
}

TEST_P(LossFiles, RejectNewerFormats) {
  auto to = writer();
  ASSERT_TRUE(append(to, sample_loss(1, 1)));
  auto opened = port->open("kv/losses/" + names().at(0), open_mode::read_write);
  ASSERT_TRUE(opened);
  const std::byte two[1]{std::byte{2}};
  ASSERT_TRUE((*opened)->write_at(8, two));
  EXPECT_GT(read_losses(*port, "kv/losses").files.unreadable_bytes, 0u) << "a flipped bit";
  ASSERT_TRUE((*opened)->write_at(16, two));  // A newer header does not match the old checksum.
  const auto seen = read_losses(*port, "kv/losses");
  ASSERT_EQ(seen.lines.size(), 1u);
  EXPECT_NE(seen.lines[0].find("written in format 2, this program knows up to 1"),
            std::string::npos)
      << seen.lines[0];
}

// When the files exceed the size limit, the writer deletes the oldest files and records how many
// losses those files contained.
TEST_P(LossFiles, DropAndCountTheOldestLossesAtTheSizeLimit) {
  constexpr std::uint64_t bytes_max = 8192;
  auto to = writer(bytes_max);
  constexpr std::uint64_t count = 200;
  for (std::uint64_t i = 1; i <= count; ++i) ASSERT_TRUE(append(to, sample_loss(1, i)));
  const auto seen = read_losses(*port, "kv/losses");
  EXPECT_EQ(seen.lines.back(), "loss 1 200 0");
  EXPECT_GT(seen.files.dropped, 0u);
  EXPECT_EQ(seen.files.dropped + seen.lines.size(), count)
      << "every loss is either readable or counted as dropped";
  EXPECT_EQ(to.dropped(), seen.files.dropped);
  std::uint64_t bytes = 0;
  for (const auto& name : names()) {
    auto opened = port->open("kv/losses/" + name, open_mode::read);
    ASSERT_TRUE(opened);
    bytes += *(*opened)->size();
  }
  EXPECT_LE(bytes, bytes_max);
  auto later = writer(bytes_max);
  ASSERT_TRUE(append(later, sample_loss(2, 1)));
  EXPECT_GE(later.dropped(), seen.files.dropped);
}

TEST_P(LossFiles, ReportAFullDiskAndKeepEarlierLosses) {
  std::string skip_reason;
  auto small = make_small_disk(GetParam(), 64 << 10, skip_reason);
  if (!small) GTEST_SKIP() << skip_reason;
  std::shared_ptr<disk> where{&small->port(), [](disk*) {}};
  loss_writer to{where, "kv/losses", loss_file_kind::losses, plenty};
  std::size_t journaled = 0;
  auto appended = append(to, sample_loss(1, 1));
  for (; appended && journaled < 10'000; appended = append(to, sample_loss(1, journaled + 1)))
    ++journaled;
  ASSERT_FALSE(appended);
  EXPECT_EQ(appended.error().code, errc::disk_full) << appended.error().text;
  EXPECT_EQ(read_losses(*where, "kv/losses").lines.size(), journaled);
}

// The caller retries the whole batch, so a partially written batch would cause duplicates.
TEST_P(LossFiles, KeepNoPartOfABatchThatDidNotFit) {
  std::string skip_reason;
  auto small = make_small_disk(GetParam(), 64 << 10, skip_reason);
  if (!small) GTEST_SKIP() << skip_reason;
  std::shared_ptr<disk> where{&small->port(), [](disk*) {}};
  loss_writer to{where, "kv/losses", loss_file_kind::losses, plenty};
  ASSERT_TRUE(append(to, sample_loss(1, 1)));
  std::vector<std::string> many;
  for (std::uint64_t i = 2; i < 2000; ++i) many.push_back(encode(sample_loss(1, i)));
  const auto appended = to.append(many);
  ASSERT_FALSE(appended);
  EXPECT_EQ(appended.error().code, errc::disk_full) << appended.error().text;
  EXPECT_EQ(read_losses(*where, "kv/losses").lines, lines{"loss 1 1 0"});
}

INSTANTIATE_TEST_SUITE_P(On, LossFiles, testing::Values(disk_kind::simulated, disk_kind::live),
                         [](const auto& with) { return disk_kind_name(with.param); });

}  // namespace
}  // namespace understudy::test
