#pragma once
/// Manages the shutdown of running nodes, from the thread that has started them.
///
/// A request of the owner, or the permanent failure of one node, starts a graceful shutdown of all
/// nodes. Actors that are still running after 10 s are killed, and after another 10 s the owner
/// learns that the nodes are stuck. With node_owner::stop_wait(), a node first goes on serving
/// until the other nodes can do without it.

#include "actors/node/host/descriptors.hpp"
#include "actors/node/host/node_owner.hpp"
#include "runtime/node/context.hpp"

#include <caf/actor.hpp>

#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <vector>

namespace understudy {

class shutdown_manager {
 public:
  /// `owner` must outlive this object.
  explicit shutdown_manager(node_owner& owner) : owner_(owner) {}

  node_owner& owner() const { return owner_; }
  /// Waits up to `delay` for a request of the owner, before any node has started. Returns true if
  /// the owner has requested the shutdown.
  bool is_cancelled_within(std::chrono::milliseconds delay);

  /// Registers a node and the root supervisor of the node's actors.
  void add(node_ptr node, const caf::actor& root);
  /// Returns a thread-safe function that stops the nodes, and makes wait() return start_again_code.
  std::function<void()> restart_trigger() const;
  /// Blocks until all nodes have exited. Calls `is_starting` every 10 ms until it returns false.
  /// Calls `on_waited` between the wait for the other nodes, if any, and the shutdown.
  /// Returns the process exit code: 0 after a graceful shutdown, otherwise 1.
  int wait(const std::function<bool()>& is_starting, const std::function<void()>& on_waited);

 private:
  struct watched_node {
    node_ptr node;
    caf::actor root;  ///< May be the only strong reference to the actor.
  };
  /// What the actors' thread has reported.
  struct reports {
    std::map<std::size_t, std::string> exits;  ///< The exit reasons by position in `nodes_`.
    bool wants_restart = false;
  };
  struct mailbox {
    std::mutex mutex;
    reports content;
    wakeup changed;
  };

  /// Waits up to `limit` for a report or a request of the owner, and updates the last two members.
  void await_news(std::chrono::milliseconds limit);
  void await_other_nodes(const node_context& node);
  void report_failure();
  /// Sends the nodes an exit message. Returns false if they have not exited in time.
  bool stop_all(caf::exit_reason reason);

  node_owner& owner_;
  std::vector<watched_node> nodes_;
  std::shared_ptr<mailbox> mailbox_ = std::make_shared<mailbox>();
  reports seen_;
  bool is_stop_requested_ = false;
};

}  // namespace understudy
