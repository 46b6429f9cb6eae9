#pragma once
/// A fake replica of the kv service for frontend tests. The replica executes requests on in-memory
/// records, either immediately or when the test releases them, or replies with a fixed outcome.

#include "apps/kv/commands/commands.hpp"
#include "runtime/node/node_actor.hpp"
#include "tests/apps/kv/map_view.hpp"

#include <caf/actor.hpp>

#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>

#include "messages/request.capnp.h"

namespace kv::test {

/// Lets a test control and observe a fake_replica, which runs on another thread. Thread-safe.
class replica_script {
 public:
  struct fixed_outcome {
    understudy::message::Outcome outcome;
    understudy::message::Reason reason;
    std::string text;
  };

  /// Makes the replica queue requests without replying until release() is called.
  void hold();
  void release();
  /// Makes every request get the outcome `fixed`. Passing nullopt restores normal execution.
  void reply_with(std::optional<fixed_outcome> fixed);
  /// Returns the number of requests in each batch received so far.
  std::vector<std::size_t> batches() const;
  /// Returns the acknowledgement mode of each batch received so far.
  std::vector<understudy::message::Acknowledge> modes() const;
  /// Returns the read mode of each batch, such as "leader" or "bounded 50000 after 2" (staleness
  /// bound in microseconds, then minimum index). The reply to the n-th batch carries log index n.
  std::vector<std::string> reads() const;
  /// Waits until a total of `count` requests has arrived. Returns false after 60 s.
  bool wait_for_requests(std::size_t count) const;

 private:
  friend class fake_replica;
  mutable std::mutex mutex_;
  mutable std::condition_variable changed_;
  std::vector<std::size_t> batches_;
  std::vector<understudy::message::Acknowledge> modes_;
  std::vector<std::string> reads_;
  std::size_t requests_ = 0;
  bool held_ = false;
  std::optional<fixed_outcome> fixed_;
  std::function<void()> wake_;
};

class fake_replica final : public understudy::node_actor {
 public:
  fake_replica(caf::actor_config& config, understudy::node_ptr node,
               std::shared_ptr<replica_script> script);

 protected:
  caf::behavior make_behavior() override;

 private:
  void on_batch(const understudy::frame& batch, const understudy::sender& from);
  void send_replies(const understudy::frame& batch, const understudy::address& to);
  void reply_to_held();

  std::shared_ptr<replica_script> script_;
  understudy::service service_ = make_service();
  map_view view_;
  std::vector<std::pair<understudy::frame, understudy::address>> held_;
};

}  // namespace kv::test
