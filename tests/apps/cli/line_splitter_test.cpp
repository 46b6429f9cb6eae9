// Unit tests for the launcher's handling of child processes: splitting output into lines, and
// describing exit statuses.
#include "apps/cli/launcher/child_process.hpp"

#include <gtest/gtest.h>

namespace {

TEST(LineSplitter, ReturnsOnlyCompleteLines) {
  understudy::line_splitter lines;
  lines.buffer() += "one\ntw";
  EXPECT_EQ(lines.next(), "one");
  EXPECT_EQ(lines.next(), std::nullopt);
  lines.buffer() += "o\n\nrest";
  EXPECT_EQ(lines.next(), "two");
  EXPECT_EQ(lines.next(), "");
  EXPECT_EQ(lines.next(), std::nullopt);
  EXPECT_EQ(lines.take_remainder(), "rest");
  EXPECT_EQ(lines.take_remainder(), "");
}

TEST(LineSplitter, SplitsALineAtTheLengthLimit) {
  understudy::line_splitter lines;
  lines.buffer().assign(understudy::line_splitter::line_max + 5, 'x');
  EXPECT_EQ(lines.next()->size(), understudy::line_splitter::line_max);
  EXPECT_EQ(lines.next(), std::nullopt);
  EXPECT_EQ(lines.take_remainder(), "xxxxx");
}

TEST(ChildProcess, DescribesTheExitStatus) {
  EXPECT_EQ(understudy::describe_exit(0x0200), "exit code 2");
  EXPECT_EQ(understudy::describe_exit(9), "signal 9 (Killed)");
}

}  // namespace
