#pragma once
/// A background client that writes to a real kv cluster and checks for lost and duplicated writes.

#include "tests/support/process_cluster.hpp"
#include "tests/support/redis_client.hpp"

#include <gtest/gtest.h>

#include <atomic>
#include <map>
#include <string>
#include <thread>
#include <utility>

namespace understudy::test {

/// Appends unique ids to one key from a background thread, and records the outcome of each write.
/// Moves to the next node when connecting fails.
class list_writer {
 public:
  list_writer(const process_cluster& cluster, int number)
      : cluster_(cluster),
        key_("list-" + std::to_string(number)),
        node_index_(static_cast<std::size_t>(number)) {
    thread_ = std::thread{[this] { run(); }};
  }
  void stop() {
    stopped_ = true;
    if (thread_.joinable()) thread_.join();
  }
  ~list_writer() { stop(); }

  std::size_t acknowledged() const { return acknowledged_; }

  /// Checks the stored list against the recorded outcomes: every acknowledged id is present, no
  /// rejected id is present, and no id occurs twice. Call stop() first.
  void reconcile(redis_client& client) const {
    const auto list = client.run({"GET", key_});
    std::map<std::string, int> found;
    std::string item;
    for (char c : list.text) {
      if (c != ',')
        item += c;
      else
        ++found[std::exchange(item, {})];
    }
    for (const auto& [id, times] : found)
      EXPECT_EQ(times, 1) << key_ << ": id " << id << " was executed " << times << " times";
    for (const auto& [id, outcome] : outcomes_) {
      const bool executed = found.contains(id);
      EXPECT_FALSE(outcome == 'a' && !executed) << key_ << ": acknowledged id " << id << " is lost";
      EXPECT_FALSE(outcome == 'r' && executed) << key_ << ": rejected id " << id << " was executed";
    }
    EXPECT_GE(outcomes_.size(), found.size());
  }

 private:
  using kind = redis_client::response::kind;

  void run() {
    redis_client client;
    for (int id = 0; !stopped_; ++id) {
      while (!client.connected() && !stopped_) {
        const auto& nodes = cluster_.nodes();
        if (!client.connect(cluster_.redis_port(nodes[node_index_ % nodes.size()]), 10'000)) {
          ++node_index_;
          std::this_thread::yield();
        }
      }
      const auto name = std::to_string(id);
      const auto answer = client.run({"APPEND", key_, name + ","});
      // Outcomes: 'a' is acknowledged, 'r' is rejected (certainly not executed), 'u' is unknown.
      if (answer.status == kind::ok) {
        outcomes_[name] = 'a';
        ++acknowledged_;
      } else {
        const bool rejected = answer.status == kind::error && !answer.text.starts_with("UNKNOWN");
        outcomes_[name] = rejected ? 'r' : 'u';
        if (answer.status == kind::nothing) client = {};
      }
    }
  }

  const process_cluster& cluster_;
  std::string key_;
  std::size_t node_index_;
  std::map<std::string, char> outcomes_;
  std::atomic<std::size_t> acknowledged_{0};
  std::atomic<bool> stopped_{false};
  std::thread thread_;
};

}  // namespace understudy::test
