// Tests the live log sink: the text and JSON formats, and the behavior when the reader of stderr
// stalls or exits.
#include "runtime/core/transport/socket.hpp"
#include "runtime/live/live_system.hpp"
#include "runtime/live/output/line_output.hpp"
#include "runtime/live/output/live_log_sink.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <fcntl.h>
#include <string>
#include <unistd.h>

namespace understudy {
namespace {

TEST(LiveLogSink, WritesFieldsAsNameAndValue) {
  EXPECT_EQ(format_log_line({}, severity::info, "link_up", {{"peer", "b"}, {"port", 7101}}),
            "link_up peer=b port=7101");
}

TEST(LiveLogSink, EscapesValuesToPreventLogInjection) {
  EXPECT_EQ(format_log_line({}, severity::info, "refused", {{"name", "x\ny z"}}),
            "refused name=\"x\\ny z\"");
}

TEST(LiveLogSink, WritesJsonFields) {
  EXPECT_EQ(format_log_line({.json = true, .node = "a"}, severity::warning, "w", {{"k", "\"v\""}}),
            R"("level":"warning","node":"a","message":"w","k":"\"v\"")");
}

TEST(LiveLogSink, KeepsUtf8TextInJson) {
  EXPECT_EQ(format_log_line({.json = true, .node = "a"}, severity::info, "Zo\u00eb\xff", {}),
            "\"level\":\"info\",\"node\":\"a\",\"message\":\"Zo\u00eb\ufffd\"");
}

TEST(LiveLogSink, WritesEachEventAsOneLineWithoutControlCharacters) {
  testing::internal::CaptureStdout();
  live_log_sink{{}}.write(severity::event, "\xc3\xa9\naudit: ann\r\x1b[2J\xc2\x9b\xff");
  EXPECT_EQ(testing::internal::GetCapturedStdout(),
            "\xc3\xa9\\naudit\\u003a ann\\x0d\\x1b[2J\\xc2\\x9b\\xff\n");
  EXPECT_EQ(format_log_line({}, severity::warning, "x\ny", {}), "x\\ny");
}

TEST(LiveLogSink, WritesEventsAsPlainSentencesToStdout) {
  testing::internal::CaptureStdout();
  live_log_sink{{}}.write(severity::event, "b is leader, epoch 2");
  EXPECT_EQ(testing::internal::GetCapturedStdout(), "b is leader, epoch 2\n");
}

/// Redirects stderr to a pipe that only the test reads.
struct StalledReader : testing::Test {
  owned_socket before{::dup(STDERR_FILENO)};
  owned_socket reader;

  StalledReader() {
    std::array<int, 2> ends{};
    EXPECT_EQ(::pipe2(ends.data(), O_CLOEXEC), 0);
    reader = owned_socket{ends[0]};
    ::dup2(ends[1], STDERR_FILENO);
    ::close(ends[1]);
  }
  ~StalledReader() override { restore(); }
  void restore() const { ::dup2(before.get(), STDERR_FILENO); }

  std::string read_until(const std::string& last) const {
    std::string all;
    std::array<char, 65536> chunk{};
    while (all.find(last) == std::string::npos) {
      const auto count = ::read(reader.get(), chunk.data(), chunk.size());
      if (count <= 0) return all + "(end)";
      all.append(chunk.data(), static_cast<std::size_t>(count));
    }
    return all;
  }
};

// If the log collector hangs, the sink must drop lines instead of blocking requests.
TEST_F(StalledReader, CausesDroppedLinesThatAreCounted) {
  live_log_sink sink{{}};
  const std::string kilobyte(1000, 'x');
  for (int i = 0; i < 4000; ++i) sink.write(severity::info, kilobyte);
  const auto read = read_until("log_lines_dropped");
  const auto kept = std::ranges::count(read.substr(0, read.find("log_lines_dropped")), '\n');
  sink.write(severity::info, "last");
  const auto tail = read.substr(read.find("log_lines_dropped")) + read_until("last");
  EXPECT_THAT(tail, testing::HasSubstr("log_lines_dropped lines=" + std::to_string(4000 - kept)));
}

TEST_F(StalledReader, CanCloseThePipeWithoutBlockingTheSink) {
  live_log_sink sink{{}};
  reader = owned_socket{};
  // must neither raise SIGPIPE nor block
  for (int i = 0; i < 10; ++i) sink.write(severity::info, "lost");
  EXPECT_FALSE(is_stderr_writable());
}

TEST_F(StalledReader, CannotKillTheProcessWithSigpipe) {
  const live_system system;
  reader = owned_socket{};
  EXPECT_EQ(::write(STDERR_FILENO, "x", 1), -1);
  EXPECT_EQ(errno, EPIPE);
}

TEST_F(StalledReader, DelaysShutdownByTheFlushTimeout) {
  const auto started = std::chrono::steady_clock::now();
  {
    live_log_sink sink{{}};
    for (int i = 0; i < 4000; ++i) sink.write(severity::info, std::string(1000, 'x'));
  }
  EXPECT_GE(std::chrono::steady_clock::now() - started, std::chrono::seconds{1});
}

}  // namespace
}  // namespace understudy
