#pragma once
/// Stands in for the kv service's seat on a node: executes requests on records in memory, at once
/// or when the test says so, or answers with an outcome that the test chose.

#include <understudy/actor.hpp>

#include "apps/kv/commands/commands.hpp"
#include "tests/kv/map_view.hpp"

#include <caf/actor.hpp>

#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>

#include "messages/request.capnp.h"

namespace kv::test {

/// What the test and the seat tell each other; the seat runs on another thread.
class replica_script {
 public:
  struct answer {
    understudy::message::Outcome outcome;
    understudy::message::Reason reason;
    std::string text;
  };

  /// Requests are kept instead of answered until release().
  void hold();
  void release();
  /// Every request gets this outcome; nullopt: executed again.
  void answer_with(std::optional<answer> fixed);
  /// The sizes of the batches that came so far.
  std::vector<std::size_t> batches() const;
  /// When those batches want to be answered.
  std::vector<understudy::message::Acknowledge> modes() const;
  /// Who may answer those batches: "leader", or "bounded 50000 after 2" in microseconds. The answer
  /// to the n-th batch has the index n.
  std::vector<std::string> reads() const;
  /// Waits until so many requests have come in all. False: not in time.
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
  std::optional<answer> fixed_;
  std::function<void()> wake_;
};

class fake_replica final : public understudy::node_actor {
 public:
  fake_replica(caf::actor_config& config, understudy::node_ptr node,
               std::shared_ptr<replica_script> script);

 protected:
  caf::behavior make_behavior() override;

 private:
  void take(const understudy::frame& batch, const understudy::sender& from);
  void answer(const understudy::frame& batch, const understudy::address& to);
  void answer_held();

  std::shared_ptr<replica_script> script_;
  understudy::service service_ = make_service();
  map_view view_;
  std::vector<std::pair<understudy::frame, understudy::address>> held_;
};

}  // namespace kv::test
