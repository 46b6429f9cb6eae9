#pragma once
/// The contract tests of change_log, for any implementation on any disk. Instantiate the tests
/// with:
///   INSTANTIATE_TEST_SUITE_P(Name, ChangeLog, testing::Values(log_backend_factory{...}, ...));

#include "tests/runtime/storage/log/log_harness.hpp"

#include <gtest/gtest.h>

namespace understudy::test {

class ChangeLog : public testing::TestWithParam<log_backend_factory> {
 protected:
  ChangeLog();

  void open();
  void attach();
  /// Simulates a crash, which loses unsynced writes, and reopens the log.
  void crash_and_open();
  void append(std::uint64_t epoch, std::string text, std::uint64_t commit = 0);
  void run() { items->run_all(); }
  /// Appends `count` entries of 400 bytes and runs all work items. The fill character counts up
  /// from 'a'.
  void append_many(int count, std::uint64_t epoch = 1);
  std::vector<std::string> replayed();
  /// Calls change_log::read(), runs all work items and returns the result.
  result<std::vector<log_entry>> read(std::uint64_t first, std::size_t bytes_max);

  log_options options{.segment_bytes = 4096, .cache_bytes = 1024};
  std::unique_ptr<log_backend> backend;
  std::shared_ptr<manual_executor> items = std::make_shared<manual_executor>();
  std::shared_ptr<log_clock> time = std::make_shared<log_clock>();
  caf::actor owner = new_owner();
  std::unique_ptr<change_log> log;
  std::vector<std::uint64_t> durable;
  std::vector<failure> failures;
};

}  // namespace understudy::test
