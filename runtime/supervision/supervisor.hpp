#pragma once
/// An Erlang/OTP-style supervisor. The supervisor starts child actors in order, restarts children
/// that terminate, and stops the children in reverse order. A child may itself be a supervisor.
///
/// The supervisor owns the children, which terminate whenever the supervisor terminates. The
/// supervisor receives down messages, tasks and exit messages:
/// - An exit with user_shutdown or any other error stops the children one at a time, last child
///   first, unless their specs say otherwise. Each child receives user_shutdown and is killed after
///   the child's drain timeout. The supervisor then terminates with the received reason.
/// - An exit with kill terminates the supervisor and all children immediately.
/// - A down message restarts the child after a backoff, according to the restart type and the
///   strategy. A factory that throws or returns no actor counts as a failed child. If the restarts
///   exceed the policy's limit, the supervisor terminates with an error, which escalates the
///   failure to the parent. An isolated child never causes that. While any child keeps failing, the
///   supervisor posts a notice, so that the cluster's verdict names the child and its error.
///
/// Invariants: each child has at most one running actor. A child is restarted only after the
/// previous actor has terminated and thereby released the resources that it held. Stale and
/// duplicate down messages are ignored.
///
/// The supervisor uses the node's `clock` interface for timers and the node's random number
/// generator for backoff jitter.

#include "runtime/core/timer.hpp"
#include "runtime/node/node_actor.hpp"
#include "runtime/supervision/child_registry.hpp"
#include "runtime/supervision/supervision_rules.hpp"

#include <caf/actor.hpp>
#include <caf/fwd.hpp>

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace understudy {

struct child_spec {
  std::string name;  ///< Unique among the children of one supervisor.
  /// The factory that spawns the child. Runs in the supervisor's context for every start and
  /// restart. May throw.
  std::function<caf::actor(caf::actor_system&)> start;
  understudy::restart restart = restart::permanent;
  /// How long the supervisor waits for the child actor to exit after the graceful shutdown request
  /// (user_shutdown). The supervisor then kills the child.
  duration drain_timeout = std::chrono::seconds{5};
  /// If true, a factory that has never succeeded escalates, even if the child is isolated. A node
  /// that cannot open a client port thus exits with the error.
  bool must_start = false;
  /// For how long a shutdown lets the child wait for the later children to stop. It then stops
  /// beside them, so that their drain timeouts do not add up. nullopt means no limit.
  std::optional<duration> stop_delay_max = {};
  /// The name of an earlier child that a shutdown stops before this one, or an empty string.
  std::string outlives = {};
};

struct supervisor_spec {
  std::string name;  ///< Identifies the supervisor in logs, errors and metrics.
  understudy::strategy strategy = strategy::one_for_one;
  restart_policy policy;
  std::vector<child_spec> children;  ///< The children, in start order.
  /// If true, the children stop at the same time, and not in reverse order.
  bool stops_together = false;
};

struct supervisor_handle {
  caf::actor root;                                 ///< The supervisor actor.
  std::shared_ptr<const child_registry> children;  ///< The running children by name.
};

/// Spawns a supervisor. The supervisor starts the children asynchronously, so the children may not
/// exist yet when this function returns. The supervisor records the children in `children`.
supervisor_handle spawn_supervisor(
    caf::actor_system& system, const node_ptr& node, supervisor_spec spec,
    std::shared_ptr<child_registry> children = std::make_shared<child_registry>());

/// Returns an exit reason for a failure that no restart can cure. The supervisor of a child that
/// exits with this reason logs `text`, stops all children and fails.
caf::error permanent_failure(const std::string& text);

class supervisor : public node_actor, public parent_actor {
 public:
  supervisor(caf::actor_config& config, node_ptr node, supervisor_spec spec,
             std::shared_ptr<child_registry> registry);
  ~supervisor() override;

  caf::behavior make_behavior() override;
  const char* name() const override { return "supervisor"; }

 protected:
  // For a supervisor that replaces its children while running. `index` is the child's position in
  // supervisor_spec::children.

  /// Returns the handlers for local messages to the supervisor.
  virtual local_handlers make_handlers() { return {}; }
  /// Stops a running child gracefully, and then calls the child's factory again, without a backoff.
  /// Requires the strategy one_for_one.
  void restart_child(std::size_t index);
  /// Kills a running child that no longer works, and starts the child again after the backoff of
  /// `policy`. Never escalates. Requires the strategy one_for_one.
  void replace_child(std::size_t index, const std::string& reason, const restart_policy& policy);
  /// Stops all children, and then ends the supervisor with `reason`.
  void stop_all(caf::error reason);
  /// Returns the child's actor, or null if the child is not running.
  const caf::actor& child_actor(std::size_t index) const { return children_[index].actor; }

 private:
  enum class phase : unsigned char { waiting, running, stopping };
  struct child {
    child_spec spec;
    phase state = phase::waiting;
    caf::actor actor;
    time_point started_at{};
    /// Ends the backoff or the drain. Each start and each end of the child actor cancels it.
    timer transition_timer = {};
    supervision::failure_streak streak;
    std::optional<duration> replacement_delay;  ///< Set while replace_child() awaits the exit.
  };

  // Starting children.
  void start_waiting(std::size_t first);
  bool start(std::size_t index);
  // Handling terminated children.
  void on_down(const caf::down_msg& down);
  void on_child_ended(std::size_t index, const caf::error& reason);
  void on_child_failed(std::size_t index, const caf::error& reason);
  bool is_isolated(const child& entry) const;
  void register_started(const child& entry);
  void restart_one(std::size_t index, duration delay);
  void restart_group(std::size_t first, duration delay);
  // Stopping children.
  void on_exit_request(const caf::exit_msg& exit);
  void stop_next();
  bool must_outlive_other(const child& entry) const;
  void drain(std::size_t index);
  void escalate(std::size_t index, const caf::error& reason);

  std::string name_;
  understudy::strategy strategy_;
  bool stops_together_;
  restart_policy policy_;
  std::vector<child> children_;
  supervision::restart_window window_;

  static constexpr std::size_t no_child = static_cast<std::size_t>(-1);
  /// The lowest index in `children_` of the children that are being stopped for a restart or
  /// shutdown, or no_child if none are being stopped.
  std::size_t stop_from_ = no_child;
  /// How long to wait before restarting the children from index `stop_from_` onward, once they have
  /// stopped. Unused during shutdown.
  duration restart_delay_{};
  timer group_restart_timer_;
  bool shutting_down_ = false;
  caf::error exit_reason_;
};

}  // namespace understudy
