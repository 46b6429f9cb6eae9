// Tests a segmented log whose files have lost synced records, on a simulated disk.
#include "runtime/storage/log/open_log.hpp"
#include "runtime/storage/log/recovery.hpp"
#include "tests/runtime/storage/log/simulated_log.hpp"

#include <gmock/gmock.h>

namespace understudy::test {
namespace {

/// A log of eleven entries, each in its own group. Four entries fill a segment.
struct log_to_damage : simulated_log {
  static constexpr std::uint64_t entry_bytes_on_disk = log_record_bytes(900);
  static constexpr std::uint64_t newest_end = segment_header_bytes + 3 * entry_bytes_on_disk;

  explicit log_to_damage(std::uint64_t seed = 1, duration sync_interval = {})
      : simulated_log(seed) {
    options.sync_interval = sync_interval;
    open();
    log->store_vote({{1}, {7}}, nullptr);
    add(11);
    time->advance(std::chrono::seconds{1});
    run();
  }

  void add(int count) {
    for (int i = 0; i < count; ++i) {
      append(1, std::string(900, 'x'));
      run();
    }
  }
  void cut(std::size_t segment, std::uint64_t size) {
    const auto opened = disk->open(path(segment), open_mode::read_write);
    ASSERT_TRUE((*opened)->truncate(size) && (*opened)->sync());
  }
  void zero_from(std::size_t segment, std::uint64_t offset) {
    cut(segment, offset);
    cut(segment, options.segment_bytes);
  }
  void remove(const std::string& file) {
    ASSERT_TRUE(disk->remove(file) && disk->sync_directory(directory));
  }
  bool has_lost_end() {
    const bool is_lost = describe_lost_end(*disk, directory)->has_value();
    EXPECT_TRUE(!is_lost || *is_log_copied(*disk, directory));
    return is_lost;
  }
  /// Returns the text of the skipped damage.
  std::string open_after_damage() {
    ports used;
    used.disk = disk;
    used.executor = items;
    used.clock = time;
    auto opened = open_log_after_damage(used, directory, options);
    if (!opened) throw std::runtime_error{opened.error().text};
    log = std::move(opened->log);
    attach();
    return opened->damage.value_or(failure{}).text;
  }
  /// Appends an entry, lets the log check its files, and returns the reported failure.
  std::string failure_after_a_write() {
    add(1);
    time->advance(std::chrono::seconds{1});
    run();
    return failures.empty() ? "" : failures.front().text;
  }
};

TEST(LostEnd, IsDetectedAtEveryOffsetAfterAKill) {
  for (const auto interval : {duration{0}, duration{std::chrono::milliseconds{100}}})
    for (std::uint64_t offset = 0; offset < log_to_damage::newest_end - 8; offset += 8)
      for (const bool is_cut : {false, true}) {
        log_to_damage subject{1, interval};
        subject.kill();
        is_cut ? subject.cut(2, offset) : subject.zero_from(2, offset);
        subject.open();
        ASSERT_TRUE(subject.has_lost_end()) << offset;
        const auto kept = std::max(offset, segment_header_bytes) - segment_header_bytes;
        ASSERT_EQ(subject.log->last_index().value, 8 + kept / log_to_damage::entry_bytes_on_disk);
      }
}

// The watermark's offset may be outdated, but the segment's name and size are not.
TEST(LostEnd, OfACutSegmentIsDetectedAfterAPowerFailure) {
  for (std::uint64_t offset = 0; offset < log_to_damage::newest_end; offset += 8) {
    log_to_damage subject{offset};
    subject.lose_power();
    subject.cut(2, offset);
    subject.open();
    ASSERT_TRUE(subject.has_lost_end()) << offset;
  }
}

TEST(LostEnd, OfDeletedSegmentsIsDetectedAfterAPowerFailure) {
  for (std::size_t first = 0; first < 3; ++first) {
    log_to_damage subject{first};
    subject.lose_power();
    while (subject.files().size() > first) subject.remove(subject.path(first));
    subject.open();
    EXPECT_TRUE(subject.has_lost_end()) << first;
    EXPECT_EQ(subject.log->last_index().value, 4 * first);
  }
}

TEST(LostEnd, IsRememberedUntilTheNextWrite) {
  for (std::uint64_t operations = 0; operations < 40; ++operations) {
    log_to_damage subject{operations};
    subject.lose_power();
    subject.cut(2, log_to_damage::newest_end - 500);
    subject.access->fail_after(operations);
    (void)subject.try_open();
    subject.lose_power();
    subject.open();
    ASSERT_TRUE(subject.has_lost_end()) << operations;
    subject.add(1);
    subject.lose_power();
    subject.open();
    ASSERT_FALSE(subject.has_lost_end());
    ASSERT_EQ(subject.log->last_index().value, 11u);
  }
}

TEST(LostEnd, KeepsTheRemainsOfTheLostRecords) {
  log_to_damage subject;
  subject.kill();
  const auto newest = subject.path(2);
  ASSERT_TRUE(subject.image.corrupt_byte(newest, log_to_damage::newest_end - 500));
  auto before = read_segment(*subject.disk, newest);
  subject.open();
  EXPECT_TRUE(subject.has_lost_end());
  subject.add(1);
  EXPECT_TRUE(std::ranges::equal(read_segment(*subject.disk, newest)->view(), before->view()));
}

TEST(LostEnd, IsNotAssumedIfNoRecordIsMissing) {
  const std::vector<std::function<void(log_to_damage&)>> damages{
      [](auto& subject) { subject.cut(2, log_to_damage::newest_end + 100); },
      [](auto& subject) { subject.remove(subject.path(3)); },
      [](auto& subject) { subject.remove("log/WATERMARK"); },
      [](auto& subject) { subject.image.corrupt_byte("log/WATERMARK", 17); }};
  for (const auto& apply : damages) {
    log_to_damage subject;
    subject.kill();
    apply(subject);
    subject.open();
    EXPECT_FALSE(*is_log_copied(*subject.disk, subject.directory));
    subject.kill();
    subject.zero_from(2, 2000);
    subject.open();
    EXPECT_TRUE(subject.has_lost_end()) << "opening must renew the watermark";
  }
}

// A backup of a running node copies the watermark some time after the segments.
TEST(LostEnd, IsNotAssumedInAFileBackupUnlessASegmentIsCut) {
  for (const auto& [later_entries, is_cut] : {std::pair{1, false}, {6, false}, {1, true}}) {
    log_to_damage subject;
    auto backup = subject.image.back_up();
    subject.add(later_entries);
    backup["log/WATERMARK"] = subject.image.back_up().at("log/WATERMARK");
    subject.kill();
    subject.image.restore(backup, /*copied=*/true);
    if (is_cut) subject.cut(2, 2000);
    for (int start = 0; start < 2; ++start) {
      subject.open();
      EXPECT_TRUE(*is_log_copied(*subject.disk, subject.directory));
      EXPECT_EQ(subject.has_lost_end(), is_cut);
    }
    subject.add(1);
    subject.kill();
    subject.remove(subject.path(3));
    subject.open();
    EXPECT_TRUE(subject.has_lost_end()) << "the segment after the copies was the node's own";
  }
}

TEST(OpenLog, NoticesDamageToTheSegmentThatItAppendsTo) {
  using testing::HasSubstr;
  log_to_damage intact, deleted, cut, zeroed;
  EXPECT_EQ(intact.failure_after_a_write(), "");
  deleted.remove(deleted.path(2));
  EXPECT_THAT(deleted.failure_after_a_write(), HasSubstr("was deleted"));
  cut.cut(2, 500);
  EXPECT_THAT(cut.failure_after_a_write(), HasSubstr("was cut short"));
  zeroed.zero_from(2, 500);
  EXPECT_THAT(zeroed.failure_after_a_write(), HasSubstr("was overwritten"));
}

TEST(OpenLog, LosesNothingWithItsPreallocatedSegmentOrItsWatermark) {
  log_to_damage subject;
  subject.remove(subject.path(3));
  subject.remove("log/WATERMARK");
  EXPECT_EQ(subject.failure_after_a_write(), "");
  EXPECT_TRUE(subject.image.find("log/WATERMARK"));
  EXPECT_NE(subject.failure_after_a_write(), "");
  EXPECT_EQ(subject.durable, 12u);
  subject.kill();
  subject.open();
  EXPECT_FALSE(subject.has_lost_end());
}

// A reader takes `not_found` for compaction, and would try again forever.
TEST(OpenLog, ReportsADeletedSegmentAsCorruptedOnRead) {
  log_to_damage subject;
  subject.remove(subject.path(0));
  errc code = errc::none;
  subject.log->read({1}, 1, [&](auto read) { code = read ? errc::none : read.error().code; });
  subject.run();
  EXPECT_EQ(code, errc::corrupted);
}

TEST(LogAfterDamage, BeginsBehindTheLastDamage) {
  const auto in_entry = [](std::uint64_t position) {
    return segment_header_bytes + position * log_to_damage::entry_bytes_on_disk + 500;
  };
  const std::vector<std::pair<std::function<void(log_to_damage&)>, std::uint64_t>> cases{
      {[&](auto& subject) { subject.image.corrupt_byte(subject.path(0), in_entry(1)); }, 3},
      {[&](auto& subject) { subject.image.corrupt_byte(subject.path(1), in_entry(3)); }, 9},
      {[](auto& subject) { subject.image.corrupt_byte(subject.path(1), 30); }, 5},
      {[](auto& subject) { subject.zero_from(0, 0); }, 5},
      {[](auto& subject) { subject.cut(0, 2000); }, 5},
      {[](auto& subject) { subject.remove(subject.path(1)); }, 9}};
  for (const auto& [apply, first] : cases) {
    log_to_damage subject;
    subject.kill();
    apply(subject);
    const auto files = subject.files();
    EXPECT_FALSE(subject.try_open());
    EXPECT_NE(subject.open_after_damage(), "");
    EXPECT_EQ(subject.log->first_index().value, first);
    EXPECT_EQ(subject.texts().size(), 12 - first);
    EXPECT_EQ(subject.log->vote().candidate.value, 7u);
    EXPECT_FALSE(*is_log_copied(*subject.disk, subject.directory));
    EXPECT_THAT(subject.files(), testing::IsSupersetOf(files.begin(), files.end() - 1));
    subject.log->compact({8}, {.bytes = 0});
    subject.run();
    subject.lose_power();
    subject.open();
    EXPECT_EQ(subject.log->first_index().value, 9u);
  }
}

TEST(LogAfterDamage, StaysTrustedIfOnlyThePayloadOfAnEntryIsDamaged) {
  log_to_damage subject;
  subject.kill();
  ASSERT_TRUE(subject.image.corrupt_byte(subject.path(2), 500));
  EXPECT_NE(subject.open_after_damage(), "");
  EXPECT_FALSE(*is_log_copied(*subject.disk, subject.directory));
  EXPECT_EQ(subject.log->vote().candidate.value, 7u);
}

// The damaged record may have been a vote, which no later segment header repeats.
TEST(LogAfterDamage, CountsAsACopyIfItMayHaveLostAVote) {
  for (const std::uint64_t offset : {30, 110}) {
    log_to_damage subject;
    subject.kill();
    ASSERT_TRUE(subject.image.corrupt_byte(subject.path(2), offset));
    EXPECT_NE(subject.open_after_damage(), "");
    EXPECT_TRUE(*is_log_copied(*subject.disk, subject.directory));
    EXPECT_FALSE(subject.has_lost_end());
    subject.add(1);
    subject.lose_power();
    EXPECT_NE(subject.open_after_damage(), "");
    EXPECT_FALSE(*is_log_copied(*subject.disk, subject.directory));
    EXPECT_EQ(subject.log->last_index().value, 12u);
  }
}

}  // namespace
}  // namespace understudy::test
