// Tests that a program resets the state that it has inherited. Each case runs in a child
// process.
#include "runtime/config_file/command_line.hpp"

#include <gtest/gtest.h>

#include <csignal>
#include <fcntl.h>
#include <unistd.h>

namespace understudy {
namespace {

/// Closes the given descriptors, reserves the standard descriptors and opens a file. Exits with 0
/// if the file's descriptor is not 0, 1 or 2.
[[noreturn]] void open_a_file_without(std::initializer_list<int> closed) {
  for (const int each : closed) ::close(each);
  reset_inherited_state();
  const int file = ::open("/dev/zero", O_RDONLY);
  _exit(file > STDERR_FILENO ? 0 : 1);
}

TEST(StandardDescriptors, AreNeverReusedForFiles) {
  testing::FLAGS_gtest_death_test_style = "threadsafe";
  EXPECT_EXIT(open_a_file_without({}), testing::ExitedWithCode(0), "");
  EXPECT_EXIT(open_a_file_without({1, 2}), testing::ExitedWithCode(0), "");
  EXPECT_EXIT(open_a_file_without({0, 1, 2}), testing::ExitedWithCode(0), "");
}

TEST(ChildSignal, IsNotIgnoredBecauseTheParentHasIgnoredIt) {
  const auto previous = std::signal(SIGCHLD, SIG_IGN);
  reset_inherited_state();
  EXPECT_EQ(std::signal(SIGCHLD, previous), SIG_DFL);
}

}  // namespace
}  // namespace understudy
