#pragma once
/// Helpers for tests that run live nodes in this process. Each node has a fresh data directory and
/// a free port. The nodes communicate over TCP or through an in-process network. Helper actors echo
/// or record the frames that they receive.

#include "runtime/live/live_node.hpp"
#include "runtime/node/node_actor.hpp"
#include "tests/support/temporary_directory.hpp"

#include <caf/scoped_actor.hpp>
#include <caf/send.hpp>

#include <condition_variable>
#include <deque>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "messages/link.capnp.h"

namespace understudy::test {

/// A thread-safe, ordered list of event strings that a test can wait for.
class event_recorder {
 public:
  void add(std::string text) {
    std::lock_guard lock{mutex_};
    all_.push_back(std::move(text));
    changed_.notify_all();
  }
  /// Waits for an event that contains the given text, then removes that event and all earlier
  /// events. Returns false on timeout.
  bool wait_for(const std::string& text, std::chrono::seconds timeout = std::chrono::seconds{60}) {
    std::unique_lock lock{mutex_};
    return changed_.wait_for(lock, timeout, [&] {
      for (auto at = all_.begin(); at != all_.end(); ++at) {
        if (at->find(text) == std::string::npos) continue;
        all_.erase(all_.begin(), at + 1);
        return true;
      }
      return false;
    });
  }
  std::size_t count(const std::string& text) {
    std::lock_guard lock{mutex_};
    std::size_t n = 0;
    for (const auto& each : all_) n += each.find(text) != std::string::npos ? 1u : 0u;
    return n;
  }

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  std::deque<std::string> all_;
};

/// A log sink that records each log line as an event, such as "link_up peer=b".
class recording_log_sink final : public log_sink {
 public:
  explicit recording_log_sink(std::shared_ptr<event_recorder> to) : to_(std::move(to)) {}
  void write(severity level, std::string_view text,
             std::initializer_list<log_field> fields) override {
    to_->add(format_log_line({}, level, text, fields));
  }

 private:
  std::shared_ptr<event_recorder> to_;
};

/// Returns the configuration of cluster "demo" with the given node names. Each node gets a free
/// loopback port and a data directory below `home`.
cluster_config make_cluster(const std::vector<std::string>& names, const std::string& home);

struct running_node {
  std::shared_ptr<event_recorder> log = std::make_shared<event_recorder>();
  std::unique_ptr<live_node> live;
  const node_ptr& node() const { return live->node(); }
};

running_node start_node(live_system& system, const cluster_config& cluster, const std::string& name,
                        std::shared_ptr<local_network> local = nullptr);

/// Spawns an actor that returns each frame from make_heartbeat() to the frame's sender.
caf::actor spawn_echo(live_system& system, const node_ptr& node, const std::string& key);
/// Spawns an actor that checks that the sequence numbers from make_heartbeat() arrive in order,
/// starting at 1. The actor records the event "received SEQUENCE." for every `every`-th frame.
/// After a frame arrives out of order, the actor records only "out of order SEQUENCE".
caf::actor spawn_listener(live_system& system, const node_ptr& node, const std::string& key,
                          std::shared_ptr<event_recorder> to, std::uint64_t every = 1);

frame make_heartbeat(const node_ptr& from, const std::string& from_key, const std::string& to_key,
                     std::uint64_t sequence);

/// Stops the actors and waits until they have exited.
void stop_actors(live_system& system, std::initializer_list<caf::actor> actors);

}  // namespace understudy::test
