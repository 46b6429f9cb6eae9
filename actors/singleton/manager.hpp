#pragma once
/// The manager is the actor that runs a singleton's instance while this node is elected as the
/// singleton's active node. The manager starts the instance, delivers requests, restarts the
/// instance after a crash, and stops the instance gracefully when another node is to take over. The
/// manager kills the instance when the lease, this node's time-limited right to run the instance,
/// expires on this node's clock.
///
/// Owns the instance and its lease. Also owns the execution tables of the last few instances, which
/// hold the results for duplicate requests.
///
/// Receives SingletonRequest from proxies, the per-node actors that forward client requests. Sends
/// SingletonLocation and SingletonReply to the proxies. Receives the commands to start and stop the
/// instance from instance_adapter, as tasks. Sends health_changed to the actor that supervises this
/// node's active or standby role.
///
/// Invariants:
/// - At most one instance exists. The next instance starts only after the previous instance is
///   down.
/// - No request is delivered to an instance that is stopping or whose lease has expired.
/// - A request is delivered at most once to an instance, and each delivered request gets exactly
///   one result.
///
/// An instance that terminates or fails to start is restarted after a backoff. After too many
/// restarts, the manager reports this node as unhealthy, which causes a failover.

#include <understudy/actor.hpp>
#include <understudy/plain_actor.hpp>

#include "actors/active_passive/group.hpp"
#include "actors/singleton/execution_table.hpp"
#include "actors/singleton/lease.hpp"
#include "actors/singleton/pending_request.hpp"
#include "runtime/config/singleton_config.hpp"
#include "runtime/ports/vip_manager.hpp"
#include "runtime/supervision/supervision_rules.hpp"

#include <atomic>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <vector>

namespace understudy::singletons {

class manager final : public node_actor {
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
  /// Identifies a running or terminated singleton instance, and holds the results of its requests
  /// for deduplication.
  struct instance_record {
    std::uint64_t instance_id = 0;
    understudy::epoch epoch;
    execution_table executions;
  };
  using instance_record_ptr = std::shared_ptr<instance_record>;
  /// A request that was delivered to an instance and has no result yet.
  struct delivery {
    instance_record_ptr instance;
    request_id id;
    understudy::address reply_to;
    std::shared_ptr<std::atomic<request_phase>> phase;
  };

  // Instance lifecycle
  void start_instance(start_reason reason, node_id from);
  void on_instance_started(start_reason reason, node_id from);
  void on_down(const caf::down_msg& down);
  void on_instance_crashed(const std::string& reason);
  void report_crash_loop(const std::string& reason);
  void stop_instance(bool force);
  void end_instance_if_drained();
  void on_instance_stopped();
  void watch_lease(std::uint64_t generation);
  void on_lease_expired();
  // Requests
  void handle_request(const frame& f, const understudy::sender& from);
  void deliver(const frame& f, const request_id& id, const understudy::address& from);
  void on_request_completed(const request_completed& completed);
  void fail_open_requests();
  void send_reply(const instance_record& record, const request_id& id,
                  const understudy::address& to, const request_result& result);
  void announce(bool live);
  void schedule_announcement(std::uint64_t instance_id);
  void stop_accepting();
  bool is_serving() const;
  instance_record_ptr find_instance(std::uint64_t instance_id) const;

  app_actor singleton_;
  singleton_config config_;
  caf::actor watcher_;
  vip_manager::event_callback watch_callback_;

  std::optional<active_passive::activation> activation_;
  std::shared_ptr<understudy::singleton_lease> lease_;  ///< Null while this node is not active.
  caf::actor instance_;
  bool stopping_ = false;  ///< True while the instance is being stopped and receives no requests.
  instance_record_ptr current_;           ///< The record of the running instance.
  std::deque<instance_record_ptr> past_;  ///< The records of terminated instances, newest first.
  std::map<std::uint64_t, delivery> deliveries_;
  std::uint64_t last_ticket_ = 0;
  /// Incremented when the instance's lease is replaced or dropped. Timers that were set under an
  /// older value are ignored.
  std::uint64_t generation_ = 0;

  /// The release() calls that complete once the instance is down.
  std::vector<completion> release_waiters_;
  /// An acquire() call that proceeds once the previous instance is down.
  std::optional<std::pair<std::shared_ptr<understudy::singleton_lease>, completion>>
      pending_acquire_;

  supervision::restart_window restart_window_;
  supervision::failure_streak streak_;
  time_point started_at_{};
};

}  // namespace understudy::singletons
