#pragma once
/// Owns the timers, jobs, monitors and node watches that one object of a plain actor has started,
/// and ends them with the object (structured concurrency). Lives inside the actor's host.
///
/// The callbacks stay here, and tasks of the host run them. The callbacks
/// therefore obey the host's rules, such as a singleton's lease, and their captures are destroyed
/// with the actor, on the event loop.

#include "runtime/core/calls/call_transport.hpp"
#include "runtime/core/calls/coroutine_stack.hpp"
#include "runtime/core/calls/receiver_info.hpp"
#include "runtime/node/limits/share_ledger.hpp"
#include "runtime/node/node_actor.hpp"
#include "runtime/node/node_watcher.hpp"

#include <kj/function.h>

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <stop_token>
#include <string_view>
#include <vector>

namespace understudy::detail {

struct job_body;
class job_owner;

class actor_scope {
 public:
  /// `host` must own this object, and must run tasks. `receiver` must outlive this object.
  /// `may_act` returns false once the actor must start nothing more.
  actor_scope(node_actor& host, const receiver_info& receiver, std::function<bool()> may_act);
  ~actor_scope() { close(); }

  /// Receives `done` if the job has run, and otherwise its rejection.
  using job_callback = kj::Function<void(call_outcome)>;

  /// Marks this thread as running the actor's code, until the result is destroyed.
  [[nodiscard]] auto enter() {
    return kj::defer([outer = std::exchange(running_actor, &lifetime_)] { running_actor = outer; });
  }
  actor_lifetime& lifetime() { return lifetime_; }
  node_actor& host() const { return host_; }
  const node_context& node() const { return host_.node(); }
  /// Returns false once the actor must start nothing more. Thread-safe until the host ends.
  bool may_act() const { return may_act_(); }
  /// Returns the number of running and waiting jobs.
  std::size_t job_count() const { return jobs_.size(); }

  // These implement the members of `actor` with the same names.
  /// Returns the function that cancels the timer.
  shared_function<void()> after(any_duration delay, task work);
  /// Calls `on_end` once, from a later task of the host, unless the actor ends first. The job
  /// belongs to request_scope::current() if that request is open; see job_runner.hpp.
  void run_job(kj::Function<void(std::stop_token)> work, bool observes_stop, job_callback on_end);
  void watch_nodes(node_watcher::callback f);
  /// Returns the function that cancels the monitor, whose `on_end` then learns that in a later
  /// task.
  shared_function<void()> monitor(call_transport& transport, monitor_request request);
  void log(std::string_view text) const;
  shared_function<void(shared_function<void()>)> poster();

  /// Starts the time for which a shutdown waits for the jobs. Call before the object's stop().
  void begin_stop() { stopping_since_ = host_.now(); }
  /// Drops the callbacks of the timers, jobs, monitors, node watches and posters that exist now.
  void drop_callbacks();
  /// Tells the jobs to stop, and destroys all callbacks and coroutines. Call
  /// when the actor ends. Nothing starts afterwards.
  void close();
  /// Returns what the running jobs hold, or null if no job has been submitted. Call after close().
  std::shared_ptr<job_owner> take_job_owner() { return std::move(job_owner_); }

  share_id default_holder = {};  ///< In whose turn a job starts that belongs to no request.

 private:
  struct running_monitor {
    monitor_request request;
    monitor_token token;
  };

  /// Returns a function for a handle of `what`, which runs `cancel` while the actor lives.
  template <class Cancel>
  shared_function<void()> canceller(const char* what, Cancel cancel);
  bool is_closed() const { return lifetime_.end.stop_requested(); }
  void request_wake_up();
  bool has_room_for_job(share_id holder) const;
  void finish_job(std::uint64_t id, share_id holder, const job_body& ended);
  call_outcome overloaded(const char* cause) const;

  node_actor& host_;
  const receiver_info& receiver_;
  std::function<bool()> may_act_;
  actor_lifetime lifetime_;
  time_point created_at_ = host_.now();
  std::optional<time_point> stopping_since_;
  std::map<std::pair<time_point, std::uint64_t>, task> timers_;  ///< By due time and id.
  std::set<time_point> wake_ups_;  ///< The pending timers of the node's clock.
  std::uint64_t last_id_ = 0;
  std::map<std::uint64_t, job_callback> jobs_;  ///< The running and the waiting jobs.
  share_ledger job_counts_;
  std::shared_ptr<job_owner> job_owner_;
  std::vector<node_watcher> node_watchers_;
  std::map<std::uint64_t, running_monitor> monitors_;
  unsigned drop_count_ = 0;  ///< The calls of drop_callbacks().
};

}  // namespace understudy::detail
