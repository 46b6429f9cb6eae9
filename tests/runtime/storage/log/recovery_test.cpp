// Tests the recovery of a segmented log on a simulated disk. Recovery must truncate a torn tail and
// reject corruption of durable records.
#include "runtime/storage/log/recovery.hpp"
#include "tests/runtime/storage/log/simulated_log.hpp"

#include <gmock/gmock.h>

namespace understudy::test {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

struct Recovery : testing::Test, simulated_log {
  Recovery() { open(); }

  void write(const std::string& file, std::uint64_t offset, const std::string& bytes) {
    auto opened = disk->open(file, open_mode::read_write);
    ASSERT_TRUE(opened);
    ASSERT_TRUE((*opened)->write_at(offset, std::as_bytes(std::span{bytes})));
    ASSERT_TRUE((*opened)->sync());
  }
  std::uint64_t end_of_records() {
    auto found = scan_log(*disk, directory);
    return found ? found->segments.back().content.end : 0;
  }
  failure reopen_error() {
    kill();
    auto opened = try_open();
    return opened ? failure{} : opened.error();
  }
};

TEST_F(Recovery, TruncatesATornTail) {
  append(1, "a");
  run();
  write(path(0), end_of_records(), "what was left of a write that never ended");
  lose_power();
  open();
  EXPECT_THAT(texts(), ElementsAre("a"));
  append(1, "b");
  run();
  lose_power();
  open();
  EXPECT_THAT(texts(), ElementsAre("a", "b"));
}

TEST_F(Recovery, TruncatesAWholeGroupIfItsFirstRecordIsTorn) {
  append(1, "a");
  run();
  auto end = end_of_records();
  append(1, "in flight");
  append(1, "x");
  append(1, "y");
  run();
  // x and y belong to one group commit. Corrupt x, the group's first record. A real tear would
  // not have moved the watermark.
  ASSERT_TRUE(disk->remove(watermark_path(directory)) && disk->sync_directory(directory));
  auto second = end + log_record_bytes(9);
  ASSERT_TRUE(image.corrupt_byte(path(0), second + record_header_bytes));
  lose_power();
  open();
  EXPECT_THAT(texts(), ElementsAre("a", "in flight"));
  // Appending x again must not resurrect the stale record y behind it.
  append(1, "x");
  run();
  lose_power();
  open();
  EXPECT_THAT(texts(), ElementsAre("a", "in flight", "x"));
}

TEST_F(Recovery, RejectsACorruptRecordFollowedByLaterGroups) {
  append(1, "a");
  run();
  auto end = end_of_records();
  append(1, "b");
  run();
  append(1, "c");
  run();
  ASSERT_TRUE(image.corrupt_byte(path(0), end + record_header_bytes));
  auto file = path(0);
  auto error = reopen_error();
  EXPECT_EQ(error.code, errc::corrupted);
  EXPECT_THAT(error.text, HasSubstr(file + ": offset " + std::to_string(end)));
}

TEST_F(Recovery, RejectsCorruptionAnywhereInAnOlderSegment) {
  for (int i = 0; i < 10; ++i) append(1, std::string(1000, 'x'));
  run();
  auto file = path(0);
  // The offsets hit record headers and payloads. Corruption of the last record is also detectable,
  // because the next segment's header stores the end offset.
  for (std::uint64_t offset : {0, 50, 96, 96 + 500, 96 + 1048, 96 + 2 * 1048 + 900}) {
    simulated_log copy{offset + 1};
    for (int i = 0; i < 10; ++i) {
      if (i == 0) copy.open();
      copy.append(1, std::string(1000, 'x'));
    }
    copy.run();
    ASSERT_TRUE(copy.image.corrupt_byte(copy.path(0), offset));
    copy.kill();
    auto opened = copy.try_open();
    ASSERT_FALSE(opened) << offset;
    EXPECT_EQ(opened.error().code, errc::corrupted) << opened.error().text;
    EXPECT_THAT(opened.error().text, HasSubstr("log/")) << offset;
  }
}

TEST_F(Recovery, RejectsAMissingSegment) {
  for (int i = 0; i < 20; ++i) append(1, std::string(1000, 'x'));
  run();
  ASSERT_TRUE(disk->remove(path(2)));
  auto error = reopen_error();
  EXPECT_EQ(error.code, errc::corrupted);
  EXPECT_THAT(error.text, HasSubstr("segment 3 is missing"));
}

TEST_F(Recovery, RejectsACorruptHeaderOfTheNewestSegment) {
  append(1, "a");
  run();
  append(1, "b");
  run();
  ASSERT_TRUE(image.corrupt_byte(path(0), 60));
  EXPECT_EQ(reopen_error().code, errc::corrupted);
}

TEST_F(Recovery, RejectsNewerFormats) {
  append(1, "a");
  run();
  append(1, "b");
  run();
  write(path(0), record_header_bytes + 8, std::string("\2\0\0\0", 4));
  EXPECT_EQ(reopen_error().code, errc::corrupted) << "the hash is still that of version 1";
  write(path(0), 8, "new hash");
  auto error = reopen_error();
  EXPECT_EQ(error.code, errc::newer_format);
  EXPECT_THAT(error.text, HasSubstr("format 2"));
}

// Recovery reads data twice before truncating or rewriting the data, so a transient read error
// cannot damage the log.
TEST(RecoveryWithReadErrors, NeverTruncatesOrCorruptsTheLog) {
  std::size_t opened = 0;
  for (std::uint64_t seed = 1; seed <= 300; ++seed) {
    simulated_log subject{seed};
    subject.open();
    for (int i = 0; i < 3; ++i) {
      subject.append(1, std::string(300, static_cast<char>('a' + i)));
      subject.run();
    }
    const auto before = subject.texts();
    subject.kill();
    subject.image.flip_bits_on_read(0.3);
    const auto succeeded = static_cast<bool>(subject.try_open());
    subject.image.heal();
    opened += static_cast<std::size_t>(succeeded);
    subject.kill();
    subject.open();
    EXPECT_EQ(subject.texts(), before) << "seed " << seed;
  }
  EXPECT_GT(opened, 50u);
}

TEST_F(Recovery, IgnoresUnrelatedFiles) {
  ASSERT_TRUE(disk->open("log/README", open_mode::create));
  append(1, "a");
  run();
  kill();
  open();
  EXPECT_THAT(texts(), ElementsAre("a"));
  EXPECT_TRUE(disk->open("log/README", open_mode::read));
}

TEST_F(Recovery, ReportsAnUnreadableDisk) {
  append(1, "a");
  run();
  append(1, "b");
  run();
  access->close();
  auto opened = try_open();
  ASSERT_FALSE(opened);
  EXPECT_EQ(opened.error().code, errc::io_failed);
}

TEST_F(Recovery, ReplayReturnsNotFoundPastTheEnd) {
  auto ended = log->replay({1}, {1}, [](const log_entry&) {});
  ASSERT_FALSE(ended);
  EXPECT_EQ(ended.error().code, errc::not_found);
  EXPECT_TRUE(log->replay({1}, {0}, [](const log_entry&) {}));
}

}  // namespace
}  // namespace understudy::test
