// Tests the snapshot file format on a simulated disk. A snapshot must round-trip, and a corrupt or
// truncated snapshot must be rejected.
#include "runtime/simulation/machine/sim_disk.hpp"
#include "runtime/storage/snapshot/snapshot_files.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>

namespace understudy {
namespace {

using testing::HasSubstr;

constexpr snapshot_id id{{10}, {2}, 77};

class Snapshot : public testing::Test {
 protected:
  /// Returns an encoded snapshot with a header, one session block, two record blocks and a footer.
  static std::string content() {
    std::string bytes;
    encode_snapshot_header(id, bytes);
    auto at = begin_block(bytes);
    bytes += "who";
    end_block(id, snapshot_block_kind::sessions, bytes, at, at);
    for (const auto* key : {"x", "y"}) {
      at = begin_block(bytes);
      encode_record(key, std::string(50, *key), bytes);
      end_block(id, snapshot_block_kind::records, bytes, at, at);
    }
    at = begin_block(bytes);
    encode_footer({{12}, 2}, bytes);
    end_block(id, snapshot_block_kind::end, bytes, at, at);
    return bytes;
  }
  void write(const std::string& bytes) {
    auto opened = disk_->open(path_, open_mode::create);
    ASSERT_TRUE(opened);
    ASSERT_TRUE((*opened)->truncate(0));
    ASSERT_TRUE((*opened)->write_at(0, std::as_bytes(std::span{bytes})));
    ASSERT_TRUE((*opened)->sync());
  }
  result<snapshot_info> read() {
    records_.clear();
    return read_snapshot(*disk_, path_,
                         {[this](std::span<const state_change> records) {
                            for (const auto& r : records) records_.emplace(r.key, r.value);
                          },
                          [this](snapshot_block_kind kind, std::string_view payload) {
                            if (kind == snapshot_block_kind::sessions) sessions_ = payload;
                            return true;
                          }});
  }

  const std::string path_ = "s";
  sim::disk_image image_{sim::random_stream{1}};
  std::shared_ptr<sim::disk_access> access_ = std::make_shared<sim::disk_access>(image_);
  std::shared_ptr<disk> disk_ = sim::make_disk_port(access_);
  std::string sessions_;
  std::map<std::string, std::string> records_;
};

TEST_F(Snapshot, RoundTrips) {
  write(content());
  auto info = read();
  ASSERT_TRUE(info) << info.error().text;
  EXPECT_EQ(info->id, id);
  EXPECT_EQ(info->consistent_index.value, 12u);
  EXPECT_EQ(info->records, 2u);
  EXPECT_EQ(info->bytes, content().size());
  EXPECT_EQ(sessions_, "who");
  EXPECT_EQ(records_.at("y"), std::string(50, 'y'));
}

TEST_F(Snapshot, DetectsCorruptionOfAnyByte) {
  const auto whole = content();
  for (std::size_t at = 0; at < whole.size(); ++at) {
    // The rest of the header is zero padding, which the reader ignores.
    if (at >= 48 && at < snapshot_header_bytes) continue;
    auto bytes = whole;
    bytes[at] = static_cast<char>(bytes[at] ^ 4);
    write(bytes);
    auto info = read();
    ASSERT_FALSE(info) << at;
    EXPECT_TRUE(info.error().code == errc::corrupted || (at >= 8 && at < 12)) << at;
  }
}

TEST_F(Snapshot, RejectsTruncationAndTrailingBytes) {
  const auto whole = content();
  for (std::size_t size = 0; size < whole.size(); ++size) {
    write(whole.substr(0, size));
    auto info = read();
    ASSERT_FALSE(info) << size;
    EXPECT_EQ(info.error().code, errc::corrupted) << size;
  }
  write(whole + "x");
  EXPECT_FALSE(read());
}

TEST_F(Snapshot, RejectsNewerFormats) {
  auto bytes = content();
  bytes[8] = static_cast<char>(snapshot_format_version + 1);
  write(bytes);
  EXPECT_EQ(read().error().code, errc::corrupted) << "the checksum shows that a bit has flipped";
  bytes[40] ^= 1;  // A newer program writes another checksum.
  write(bytes);
  auto info = read();
  ASSERT_FALSE(info);
  EXPECT_EQ(info.error().code, errc::newer_format);
  EXPECT_THAT(info.error().text,
              HasSubstr("snapshot format " + std::to_string(snapshot_format_version + 1) +
                        ", this program knows up to " + std::to_string(snapshot_format_version)));
}

TEST_F(Snapshot, WithInlineRecordsReferencesNoStore) {
  write(content());
  EXPECT_FALSE(references_store(*disk_, path_));
  EXPECT_TRUE(read()->contains_records());
}

TEST_F(Snapshot, WithExternalRecordsReferencesTheirStore) {
  std::string bytes;
  encode_snapshot_header(id, bytes, snapshot_records::external);
  auto at = begin_block(bytes);
  encode_store({"rocksdb", 42}, bytes);
  end_block(id, snapshot_block_kind::store, bytes, at, at);
  at = begin_block(bytes);
  encode_footer({{12}, 0}, bytes);
  end_block(id, snapshot_block_kind::end, bytes, at, at);
  write(bytes);
  EXPECT_TRUE(references_store(*disk_, path_));
  auto info = read();
  ASSERT_TRUE(info) << info.error().text;
  EXPECT_FALSE(info->contains_records());
  EXPECT_EQ(info->store, (store_name{"rocksdb", 42}));
}

TEST_F(Snapshot, TransferResumesAfterTheLastCompleteBlock) {
  const auto whole = content();
  const auto second = snapshot_header_bytes + snapshot_block_header_bytes + 3;
  const auto third = second + snapshot_block_header_bytes + 59;
  for (std::size_t size = 0; size < third + snapshot_block_header_bytes + 59; ++size) {
    write(whole.substr(0, size));
    const auto expected = size < snapshot_header_bytes ? 0
                          : size < second              ? snapshot_header_bytes
                          : size < third               ? second
                                                       : third;
    auto found = verified_prefix_bytes(*disk_, path_, id);
    ASSERT_TRUE(found);
    EXPECT_EQ(*found, expected) << size;
  }
  EXPECT_EQ(*verified_prefix_bytes(*disk_, path_, {{10}, {2}, 78}), 0u)
      << "a different snapshot id";
}

TEST(SnapshotName, RoundTripsAndRejectsOtherNames) {
  const snapshot_name name{{10}, 0xabc, snapshot_kind::installed};
  EXPECT_EQ(name.text(), "000000000000000a-0000000000000abc.installed");
  auto found = snapshot_name::parse(name.text());
  ASSERT_TRUE(found);
  EXPECT_EQ(found->index.value, 10u);
  EXPECT_EQ(found->kind, snapshot_kind::installed);
  EXPECT_FALSE(snapshot_name::parse(name.text() + ".damaged"));
  EXPECT_FALSE(snapshot_name::parse("x"));
}

}  // namespace
}  // namespace understudy
