// Tests behavior that is specific to the POSIX disk. tests/runtime/ports has the contract tests for
// all disks.
#include "runtime/live/posix/live_disk.hpp"
#include "runtime/storage/quarantine.hpp"
#include "tests/support/temporary_directory.hpp"

#include <gtest/gtest.h>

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

TEST_F(LiveDisk, RemovesALinkButNotItsTarget) {
  std::filesystem::create_directories(home / "other/kept");
  ASSERT_TRUE(disk->make_directory("log.damaged"));
  std::filesystem::create_directory_symlink(home / "other", home / "data/log.damaged/link");
  ASSERT_TRUE(remove_tree(*disk, "log.damaged"));
  EXPECT_TRUE(std::filesystem::exists(home / "other/kept"));
}

}  // namespace
}  // namespace understudy
