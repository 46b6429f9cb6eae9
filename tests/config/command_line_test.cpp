// What programs do before their command.
#include "runtime/config/command_line.hpp"

#include <gtest/gtest.h>

#include <fcntl.h>
#include <unistd.h>

namespace understudy {
namespace {

/// Whether the next file that a program opens takes no standard descriptor's number.
[[noreturn]] void open_a_file_without(std::initializer_list<int> closed) {
  for (const int each : closed) ::close(each);
  reserve_standard_descriptors();
  const int file = ::open("/dev/zero", O_RDONLY);
  _exit(file > STDERR_FILENO ? 0 : 1);
}

TEST(StandardDescriptors, AreNeverThoseOfAFile) {
  testing::FLAGS_gtest_death_test_style = "threadsafe";
  EXPECT_EXIT(open_a_file_without({}), testing::ExitedWithCode(0), "");
  EXPECT_EXIT(open_a_file_without({1, 2}), testing::ExitedWithCode(0), "");
  EXPECT_EXIT(open_a_file_without({0, 1, 2}), testing::ExitedWithCode(0), "");
}

}  // namespace
}  // namespace understudy
