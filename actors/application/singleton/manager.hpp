#pragma once
/// The manager is the actor that runs a singleton's instance while this node is elected as the
/// singleton's active node. The manager starts the instance, restarts the
/// instance after a crash, and stops the instance gracefully when another node is to take over. The
/// manager kills the instance when the lease, this node's time-limited right to run the instance,
/// expires on this node's clock.
///
/// Owns the instance and its lease. Calls reach the instance through the actor proxy
/// (actors/application/calls), and bypass the manager.
///
/// Receives the commands to start and stop the instance from instance_adapter, as tasks. Sends
/// workload_changed to the actor that supervises this node's active or standby role.
///
/// Invariant: at most one instance exists. The next instance starts only after the previous
/// instance is down.
///
/// An instance that fails is replaced by the rules of an isolated child (supervision_rules.hpp):
/// after a backoff, for as long as it takes. While the singleton keeps failing and no instance
/// runs, the manager also offers it to the other nodes. The group decides whether one of them takes
/// over.

#include <understudy/plain_actor.hpp>

#include "actors/application/singleton/lease.hpp"
#include "actors/failover/active_passive/group.hpp"
#include "runtime/core/config/singleton_config.hpp"
#include "runtime/core/timer.hpp"
#include "runtime/node/node_actor.hpp"
#include "runtime/ports/vip_manager.hpp"
#include "runtime/supervision/child_registry.hpp"
#include "runtime/supervision/supervision_rules.hpp"

#include <memory>
#include <optional>
#include <vector>

namespace understudy::singletons {

class manager final : public node_actor, public parent_actor {
 public:
  /// The completion callback of acquire() or release(), and the actor in whose context the callback
  /// runs.
  struct completion {
    caf::actor receiver;
    vip_manager::status_callback callback;
  };

  manager(caf::actor_config& config, node_ptr node, app_actor definition,
          singleton_config settings);

  const char* name() const override { return "singleton manager"; }
  void on_exit() override;

  // The following functions must be called in this actor's context (see instance_adapter).
  //
  // Registers `f`, which runs in the context of `watcher` when the lease expires.
  void watch(caf::actor watcher, vip_manager::event_callback f);
  void set_activation(const active_passive::activation& activation) { activation_ = activation; }
  /// Starts an instance under `lease`. If the previous instance is still running, kills that
  /// instance first. Reports a failure to `callback` if the lease has already expired.
  void acquire(std::shared_ptr<understudy::singleton_lease> lease, completion callback);
  /// Stops the instance and runs `callback` once the instance is down. If `force` is true, kills
  /// the instance. Otherwise the instance has `drain_timeout` to complete its open requests.
  void release(bool force, completion callback);

 protected:
  caf::behavior make_behavior() override;

 private:
  void start_instance(start_reason reason, node_id from);
  void on_construction_failed(const std::string& reason);
  void on_instance_started(start_reason reason, node_id from);
  void on_down(const caf::down_msg& down);
  void on_instance_crashed(const std::string& reason);
  void report_to_group(active_passive::workload_state state, std::string error = {});
  void stop_instance(bool force);
  void on_instance_stopped();
  void drop_lease();
  void watch_lease();
  void on_lease_expired();
  void set_live_gauge(bool is_live);

  app_actor singleton_;
  singleton_config config_;
  caf::actor watcher_;
  vip_manager::event_callback watch_callback_;

  std::optional<active_passive::activation> activation_;
  std::shared_ptr<understudy::singleton_lease> lease_;  ///< Null while this node is not active.
  caf::actor instance_;
  bool stopping_ = false;  ///< True while the instance is being stopped and receives no requests.
  timer lease_timer_;
  timer restart_timer_;

  /// The release() calls that complete once the instance is down.
  std::vector<completion> release_waiters_;
  /// An acquire() call that proceeds once the previous instance is down.
  std::optional<std::pair<std::shared_ptr<understudy::singleton_lease>, completion>>
      pending_acquire_;

  supervision::failure_streak streak_;  ///< The failures since this node became active.
  /// True while these failures continue a crash loop of the previous node.
  bool continues_crash_loop_ = false;
  time_point started_at_{};
};

}  // namespace understudy::singletons
