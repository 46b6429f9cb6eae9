#pragma once
/// Keeps the instance of a singleton on this node, while it is this node's turn: starts it, hands
/// it requests, starts it again when it crashes, ends it in order, and kills it when its time is
/// over by this node's clock.
///
/// Owns the instance (one at most, the next only once the one before it is down), its tenure, and
/// the books of the last few instances, which say what became of a request that comes again.
/// Receives SingletonRequest from proxies, and orders from its owner port (instance_owner) as
/// tasks. Sends SingletonAt and SingletonReply to proxies; to its seat, that it keeps crashing.
/// Invariants: nothing is handed to an instance whose tenure is over or that is being ended; a
/// request is handed once to one instance; each that was handed has one verdict.
/// Errors: an instance that ends by itself, or does not start, is started again after a backoff;
/// once it did so too often, the seat hears that this node fails.

#include <understudy/actor.hpp>
#include <understudy/singleton.hpp>

#include "actors/active_passive/group.hpp"
#include "actors/singleton/execution_table.hpp"
#include "runtime/ports/vip_manager.hpp"

#include <atomic>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <vector>

namespace understudy::singletons {

class manager final : public node_actor {
 public:
  /// Ends an order, in the context of who gave it.
  struct completion {
    caf::actor receiver;
    vip_manager::status_callback callback;
  };

  manager(caf::actor_config& config, node_ptr node, singleton definition,
          singleton_config settings);

  const char* name() const override { return "singleton host"; }
  void on_exit() override;

  // -- orders; in this actor's context
  void watch(caf::actor watcher, vip_manager::event_callback f);
  void set_activation(const active_passive::activation& activation) { activation_ = activation; }
  /// Starts the instance, once the one before it is down.
  void acquire(std::shared_ptr<understudy::singleton_lease> lease, completion callback);
  /// Ends the instance. `at_once`: kills it.
  void release(bool force, completion callback);

 protected:
  caf::behavior make_behavior() override;

 private:
  /// One instance, running or of the past.
  struct instance_record {
    std::uint64_t instance_id = 0;
    understudy::epoch epoch;
    execution_table executions;
  };
  using instance_record_ptr = std::shared_ptr<instance_record>;
  /// A request in the instance's hands.
  struct delivery {
    instance_record_ptr instance;
    request_id id;
    understudy::address reply_to;
    std::shared_ptr<std::atomic<request_phase>> phase;
  };

  // life
  void start_instance(start_reason reason, node_id from);
  void on_instance_started(start_reason reason, node_id from);
  void on_down(const caf::down_msg& down);
  void on_instance_crashed(const std::string& reason);
  void report_crash_loop(const std::string& reason);
  void stop_instance(bool force);
  void on_instance_stopped();
  void watch_lease(std::uint64_t generation);
  void on_lease_expired();
  // requests
  void handle_request(const frame& f, const understudy::sender& from);
  void deliver(const frame& f, const request_id& id, const understudy::address& from);
  void on_request_completed(const request_completed& completed);
  void fail_open_requests();
  void send_reply(const instance_record& record, const request_id& id,
                  const understudy::address& to, const execution_result& result);
  void announce(bool live);
  void schedule_announcement(std::uint64_t instance_id);
  void stop_accepting();
  bool is_serving() const;
  instance_record_ptr find_instance(std::uint64_t instance_id) const;

  singleton singleton_;
  singleton_config config_;
  caf::actor watcher_;
  vip_manager::event_callback watch_callback_;

  std::optional<active_passive::activation> activation_;
  std::shared_ptr<understudy::singleton_lease> lease_;  ///< null: not this node's turn
  caf::actor instance_;
  bool stopping_ = false;                 ///< the instance is to end; nothing is handed to it
  instance_record_ptr current_;           ///< of the instance, until it is down
  std::deque<instance_record_ptr> past_;  ///< newest first
  std::map<std::uint64_t, delivery> deliveries_;
  std::uint64_t last_ticket_ = 0;
  std::uint64_t generation_ = 0;  ///< tells timers of former instances and terms

  std::vector<completion> release_waiters_;  ///< to be answered once it is down
  std::optional<std::pair<std::shared_ptr<understudy::singleton_lease>, completion>>
      pending_acquire_;  ///< to start then

  supervision::restart_window restart_window_;
  supervision::failure_streak streak_;
  time_point started_at_{};
};

}  // namespace understudy::singletons
