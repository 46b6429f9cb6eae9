// Tests behavior that is specific to the POSIX disk. tests/runtime/ports has the contract tests for
// all disks.
#include "runtime/live/posix/live_disk.hpp"
#include "runtime/ports/whole_file.hpp"
#include "runtime/storage/quarantine.hpp"
#include "tests/support/temporary_directory.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstring>
#include <fstream>
#include <string_view>

namespace understudy {
namespace {

std::span<const std::byte> text_bytes(std::string_view text) {
  return std::as_bytes(std::span{text.data(), text.size()});
}

struct LiveDisk : testing::Test {
  test::temporary_directory home;
  std::shared_ptr<live_disk> disk = *live_disk::open_directory(home / "data");
};

TEST_F(LiveDisk, MapsEnospcToDiskFull) {
  std::ofstream{home / "data/full"}.flush();
  std::filesystem::remove(home / "data/full");
  std::filesystem::create_symlink("/dev/full", home / "data/full");
  auto f = std::move(*disk->open("full", open_mode::read_write));
  auto written = f->write_at(0, text_bytes("x"));
  ASSERT_FALSE(written);
  EXPECT_EQ(written.error().code, errc::disk_full);
  EXPECT_NE(written.error().text.find("full"), std::string::npos);
}

TEST_F(LiveDisk, FillsUpOnlyABlockThatATailWriteStarts) {
  constexpr std::size_t block = 4096;
  std::string expected(3 * block, '-');
  auto f = std::move(*disk->open("log", open_mode::create));
  ASSERT_TRUE(f->write_at(0, text_bytes(expected)));
  for (const std::size_t offset : {std::size_t{100}, block - 2, block + 2, 2 * block - 2}) {
    ASSERT_TRUE(f->write_tail(offset, text_bytes("abcd"), expected.size()));
    expected.replace(offset, 4, "abcd");
  }
  // The first block was in use already, and the third one ends the file.
  std::fill(expected.begin() + block + 6, expected.begin() + 2 * block - 2, '\0');
  EXPECT_EQ(*read_whole_file(*disk, "log", SIZE_MAX), expected);
  EXPECT_EQ(disk->activity().written_bytes, expected.size() + 16) << "padding does not count";
}

TEST_F(LiveDisk, RemovesALinkButNotItsTarget) {
  std::filesystem::create_directories(home / "other/kept");
  ASSERT_TRUE(disk->make_directory("log.damaged"));
  std::filesystem::create_directory_symlink(home / "other", home / "data/log.damaged/link");
  ASSERT_TRUE(remove_tree(*disk, "log.damaged"));
  EXPECT_TRUE(std::filesystem::exists(home / "other/kept"));
}

}  // namespace
}  // namespace understudy
