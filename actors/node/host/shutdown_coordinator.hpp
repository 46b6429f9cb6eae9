#pragma once
/// Coordinates the shutdown of running nodes, from the thread that has started them.
///
/// A request of the owner, or the permanent failure of one node, starts a graceful shutdown of all
/// nodes. Actors that are still running after 10 s are killed, and after another 10 s the owner
/// learns that the nodes are stuck.

#include "actors/node/host/descriptors.hpp"
#include "actors/node/host/node_owner.hpp"
#include "runtime/node/context.hpp"

#include <caf/actor.hpp>

#include <functional>
#include <memory>
#include <vector>

namespace understudy {

class shutdown_coordinator {
 public:
  /// `owner` must outlive this object.
  explicit shutdown_coordinator(node_owner& owner) : owner_(owner) {}

  node_owner& owner() const { return owner_; }
  /// Waits up to `delay` for a request of the owner, before any node has started. Returns true if
  /// the owner has requested the shutdown.
  bool is_cancelled_within(std::chrono::milliseconds delay);

  /// Registers a node and the root supervisor of the node's actors.
  void add(node_ptr node, const caf::actor& root);
  /// Returns a thread-safe function that stops the nodes, and makes wait() return start_again_code.
  std::function<void()> restart_trigger() const {
    return [requested = restart_requested_] { requested->notify(); };
  }
  /// Blocks until all nodes have exited. If the callback `is_starting` is set, calls the callback
  /// every 10 ms until the callback returns false. Returns the process exit code: 0 after a
  /// graceful shutdown, otherwise 1.
  int wait(const std::function<bool()>& is_starting = {});

 private:
  struct watched_node;

  void take_stop_request();
  void on_timer();
  void stop_all(caf::exit_reason reason);
  bool all_exited();

  node_owner& owner_;
  timer timer_;
  std::vector<std::shared_ptr<watched_node>> nodes_;
  std::shared_ptr<wakeup> restart_requested_ = std::make_shared<wakeup>();
  bool restarting_ = false;
  bool is_stop_requested_ = false;
  bool stopping_ = false;
  bool killing_ = false;
  bool failed_ = false;
};

}  // namespace understudy
