#pragma once
/// The program around running nodes. The owner decides when the nodes stop, and learns what becomes
/// of them. `understudy::main` owns the whole process, with its signals and its exit code, whereas
/// an `embedded_node` owns nothing but the node. Both run their nodes with node_runner.hpp.

#include <chrono>
#include <functional>
#include <memory>
#include <string>

namespace understudy {

class node_assembly;
struct node_context;

/// All functions run on the thread that runs the nodes.
class node_owner {
 public:
  using event_logger = std::function<void(const std::string&)>;

  virtual ~node_owner() = default;
  /// Returns a descriptor that is readable while take_stop_request() has something to do.
  virtual int request_descriptor() const = 0;
  /// Returns true the first time that the owner wants the nodes to stop.
  virtual bool take_stop_request(const event_logger& log) = 0;
  /// Returns how long after that request the node may wait for the other nodes. May shrink.
  virtual std::chrono::seconds stop_wait() const { return {}; }
  /// Reports why the start is delayed.
  virtual void on_waiting(const std::string& /*reason*/) {}
  /// Reports that the actors of `node` have been spawned. `node` runs until on_actors_exited().
  virtual void on_actors_started(node_assembly& /*assembly*/,
                                 const std::shared_ptr<const node_context>& /*node*/) {}
  /// Reports that the actors of all nodes have exited. The nodes may start again afterwards.
  virtual void on_actors_exited() {}
  /// Reports that the actors of all nodes are running.
  virtual void on_up() = 0;
  virtual void on_stopping() {}
  /// Reports a permanent failure, which the node has logged. All nodes then stop.
  virtual void on_failure(const std::string& /*reason*/) {}
  /// Reports that the actors have not even exited after being killed.
  virtual void on_stuck() = 0;
};

}  // namespace understudy
