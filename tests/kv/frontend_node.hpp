#pragma once
/// A node with a Redis edge on a free loopback port and a fake seat behind it.

#include "apps/kv/frontend/redis_frontend.hpp"
#include "runtime/live/live_system.hpp"
#include "tests/kv/fake_replica.hpp"

#include <caf/actor.hpp>

#include <condition_variable>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

namespace kv::test {

/// Log lines, to wait for.
class waiting_log final : public understudy::log_sink {
 public:
  void write(understudy::severity level, std::string_view what,
             std::initializer_list<understudy::log_field> fields) override;
  /// Waits for a line of this name; false: not in time.
  bool wait_for(const std::string& what);
  /// The value of a field of the first line of this name; empty when there is none.
  std::string field(const std::string& what, const std::string& name);

 private:
  struct line {
    std::string what;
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
  /// As if the replica read its disk, or no longer. Before the first command.
  void read_disk(bool reads);
  /// Ends the edge in order; waits until it is gone.
  void stop_frontend();
  void ask_frontend_to_stop();
  bool wait_for_frontend();
  /// Runs `f` on the loop and waits: nothing else happens there meanwhile.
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
