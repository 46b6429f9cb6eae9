#pragma once
/// A test node that runs the Redis frontend on a free loopback port, backed by a fake replica.

#include <understudy/app.hpp>

#include "apps/kv/frontend/redis_frontend.hpp"
#include "runtime/live/live_system.hpp"
#include "tests/apps/kv/frontend/fake_replica.hpp"

#include <caf/actor.hpp>

#include <condition_variable>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

namespace kv::test {

/// A log sink that records events, so that a test can wait for an event and inspect its fields.
class waiting_log final : public understudy::log_sink {
 public:
  void write(understudy::severity level, std::string_view event,
             std::initializer_list<understudy::log_field> fields) override;
  /// Waits until an event with the given name is logged. Returns false after 60 s.
  bool wait_for(const std::string& event);
  /// Returns the first value logged for the field `name` of the given event, or "" if there is
  /// none.
  std::string field(const std::string& event, const std::string& name);

 private:
  struct line {
    std::string event;
    std::vector<std::pair<std::string, std::string>> fields;
  };
  std::mutex mutex_;
  std::condition_variable changed_;
  std::vector<line> lines_;
};

class frontend_node {
 public:
  explicit frontend_node(redis_options options = {}, const std::string& host = "127.0.0.1",
                         std::chrono::milliseconds request_timeout = std::chrono::seconds{30});
  ~frontend_node();

  std::uint16_t port() const { return port_; }
  replica_script& replica() { return *script_; }
  waiting_log& log() { return *log_; }
  /// Sets whether the replica appears to be loading data from disk. Enable this state before
  /// sending the first command.
  void set_loading(bool loading);
  /// Stops the frontend gracefully and waits for the frontend to exit.
  void stop_frontend();
  void request_frontend_stop();
  bool wait_for_frontend();
  /// Runs `f` on the event loop and waits for completion. The loop handles no other event
  /// meanwhile.
  void on_loop(std::function<void()> f);
  understudy::result<caf::actor> start_another(const understudy::endpoint& where);

 private:
  understudy::live_system system_;
  std::shared_ptr<waiting_log> log_ = std::make_shared<waiting_log>();
  std::shared_ptr<replica_script> script_ = std::make_shared<replica_script>();
  understudy::node_ptr node_;
  caf::actor replica_;
  caf::actor frontend_;
  std::uint16_t port_ = 0;
};

}  // namespace kv::test
