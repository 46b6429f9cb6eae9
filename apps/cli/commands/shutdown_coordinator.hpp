#pragma once
/// Coordinates the shutdown of the nodes of a process from the main thread.
///
/// A shutdown signal (such as SIGINT or SIGTERM), or the permanent failure of one node, starts a
/// graceful shutdown of all nodes. Actors that are still running after 10 s are killed, and after
/// another 10 s the process exits immediately. A second shutdown signal also ends the process
/// immediately, unless the signal arrives within second_signal_delay of the first.

#include "apps/cli/launcher/descriptors.hpp"
#include "apps/cli/launcher/service_notifier.hpp"
#include "runtime/node/context.hpp"

#include <caf/actor.hpp>

#include <functional>
#include <memory>
#include <vector>

namespace understudy {

/// Must be constructed before any thread starts, because the constructor blocks the process's
/// signals.
class shutdown_coordinator {
 public:
  /// Creates the coordinator. Pass `launched` = true if the launcher of a local cluster started
  /// this process. A second shutdown signal is then ignored, because both systemd and the launcher
  /// may send SIGTERM. The launcher uses SIGKILL to force an exit.
  explicit shutdown_coordinator(bool launched = false) : launched_(launched) {}

  /// Returns the connection to the service manager. The coordinator reports only the shutdown.
  const service_notifier& notifier() const { return notifier_; }
  /// Returns a descriptor that is readable while a signal is pending.
  int signal_descriptor() const { return signals_.fd(); }
  /// Waits up to `delay` for a signal, before any node has started. Returns true if a signal has
  /// requested the shutdown.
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

  void on_signal(const received_signal& received);
  void on_timer();
  void stop_all(caf::exit_reason reason);
  bool all_exited();

  service_notifier notifier_;
  signal_queue signals_;
  timer timer_;
  /// Started by the first shutdown signal. After this timer expires, another signal exits the
  /// process immediately.
  timer second_signal_timer_;
  std::vector<std::shared_ptr<watched_node>> nodes_;
  std::shared_ptr<wakeup> restart_requested_ = std::make_shared<wakeup>();
  bool launched_;
  bool restarting_ = false;
  bool signalled_ = false;
  bool stopping_ = false;
  bool killing_ = false;
  bool failed_ = false;
};

}  // namespace understudy
