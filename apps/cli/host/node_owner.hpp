#pragma once
/// The program around running nodes. The owner decides when the nodes stop, and learns what becomes
/// of them. `understudy::main` owns the whole process, with its signals and its exit code, whereas
/// an `embedded_node` owns nothing but the node. Both run their nodes with node_runner.hpp.

#include "apps/cli/launcher/descriptors.hpp"
#include "apps/cli/launcher/service_notifier.hpp"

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

/// Stops the nodes on a shutdown signal, such as SIGINT or SIGTERM. A second signal ends the
/// process immediately, unless it arrives within second_signal_delay of the first. Construct the
/// owner before any thread starts, because the constructor blocks the process's signals.
class process_owner final : public node_owner {
 public:
  /// `ready_fd` is run_options::ready_fd. If a launcher has passed that descriptor, a second signal
  /// is ignored, because both systemd and the launcher may send SIGTERM. The launcher uses SIGKILL
  /// to force an exit.
  explicit process_owner(int ready_fd) : ready_fd_(ready_fd) {}

  int request_descriptor() const override { return signals_.fd(); }
  bool take_stop_request(const event_logger& log) override;
  void on_waiting(const std::string& reason) override { notifier_.report_waiting(reason); }
  void on_up() override;
  void on_stopping() override { notifier_.report_stopping(); }
  void on_stuck() override;

 private:
  service_notifier notifier_;
  signal_queue signals_;
  timer second_signal_timer_;  ///< Started by the first shutdown signal.
  int ready_fd_;
  bool is_signalled_ = false;
};

}  // namespace understudy
