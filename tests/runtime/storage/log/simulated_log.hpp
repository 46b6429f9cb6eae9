#pragma once
/// A test helper that holds a segmented log on a simulated disk, into which a test can inject
/// faults.

#include "runtime/simulation/machine/sim_disk.hpp"
#include "tests/runtime/storage/log/log_harness.hpp"

#include <gtest/gtest.h>

namespace understudy::test {

class simulated_log {
 public:
  explicit simulated_log(std::uint64_t seed = 1) : image(sim::random_stream{seed}) {}

  result<std::unique_ptr<change_log>> try_open() {
    return open_segmented_log(disk, items, time, directory, options);
  }
  void open() {
    auto opened = try_open();
    if (!opened) throw std::runtime_error{opened.error().text};
    log = std::move(*opened);
    attach();
  }
  void attach() {
    log->attach(owner, {[this](log_index index) { durable = index.value; },
                        [this](const failure& error) { failures.push_back(error); }});
  }
  void append(std::uint64_t epoch, std::string text, std::uint64_t commit = 0) {
    log->append({log->last_index().next(), {epoch}, bytes_of(std::move(text))}, {commit});
  }
  void run() { items->run_all(); }

  /// Simulates a process crash. Unsynced writes stay readable.
  void kill() {
    log.reset();
    items->drop_all();
    access->close();
    access = std::make_shared<sim::disk_access>(image);
    disk = sim::make_disk_port(access);
    durable = 0;
    failures.clear();
  }
  void lose_power() {
    kill();
    image.lose_unsynced();
  }

  std::vector<std::string> texts() {
    std::vector<std::string> all;
    auto ended = log->replay(log->first_index(), log->last_index(),
                             [&](const log_entry& entry) { all.emplace_back(*entry.bytes); });
    if (!ended) ADD_FAILURE() << ended.error().text;
    return all;
  }
  /// Returns the names of the segments.
  std::vector<std::string> files() {
    auto names = image.list(directory);
    std::erase_if(names, [](const auto& name) { return !name.ends_with(".log"); });
    return names;
  }
  std::string path(std::size_t file) { return directory + "/" + files().at(file); }

  const std::string directory = "log";
  log_options options{.segment_bytes = 4096, .cache_bytes = 1024};
  sim::disk_image image;
  std::shared_ptr<sim::disk_access> access = std::make_shared<sim::disk_access>(image);
  std::shared_ptr<understudy::disk> disk = sim::make_disk_port(access);
  std::shared_ptr<manual_executor> items = std::make_shared<manual_executor>();
  std::shared_ptr<log_clock> time = std::make_shared<log_clock>();
  caf::actor owner = new_owner();
  std::unique_ptr<change_log> log;
  std::uint64_t durable = 0;
  std::vector<failure> failures;
};

}  // namespace understudy::test
