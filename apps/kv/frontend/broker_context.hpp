#pragma once
/// The base class of the Redis broker, the CAF actor that owns the sockets of the Redis clients.
/// The class provides timers and deferred calls to the broker's components,
/// without exposing the broker's own state.

#include "runtime/caf/loop_actor.hpp"
#include "runtime/caf/post.hpp"
#include "runtime/node/context.hpp"

#include <utility>

namespace kv {

class broker_context : public understudy::loop_actor {
 public:
  broker_context(caf::actor_config& config, understudy::node_ptr node)
      : loop_actor(config, node->ports.loop), node_(std::move(node)) {}

  const understudy::node_ptr& local_node() const { return node_; }

  /// Runs `f` in this actor after the messages that are already in the mailbox.
  template <class F>
  void defer(F f) {
    understudy::post(caf::actor_cast<caf::actor>(this), understudy::task{std::move(f)});
  }

  /// Runs `f` in this actor after `delay`.
  template <class F>
  void after(understudy::duration delay, F f) {
    node_->ports.clock->after(delay, caf::actor_cast<caf::actor>(this),
                              understudy::task{std::move(f)});
  }

 private:
  understudy::node_ptr node_;
};

}  // namespace kv
