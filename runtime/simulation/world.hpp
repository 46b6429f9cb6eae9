#pragma once
/// Runs the event loop of a deterministic cluster simulation, behind the public class `simulation`.
/// Owns the actor system, the event queue, the nodes and the network.
///
/// The event loop pops the next event, advances the virtual time, dispatches the event, runs the
/// actors until all actors are idle, and then runs the checks. The simulated clock, disk and
/// network of a node reach this class through an `incarnation` object, which represents one process
/// of the node. They do nothing after that process has ended. While the actors of a node run,
/// CAF's own clock reads that node's clock.
///
/// A handler that takes time runs ahead of the rest of the simulation: for the remainder of that
/// iteration, now() is later, so frames and timers start after the handler. The time then returns
/// to that of the event, and the node's further events wait until the others have caught up.

#include "runtime/caf/systems.hpp"
#include "runtime/core/coverage.hpp"
#include "runtime/simulation/event_queue.hpp"
#include "runtime/simulation/faults/foreign_cluster.hpp"
#include "runtime/simulation/incarnation.hpp"
#include "runtime/simulation/simulate_work.hpp"
#include "runtime/simulation/simulation.hpp"
#include "runtime/simulation/trace_hash.hpp"

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "messages/crash.capnp.h"

namespace understudy::sim {

/// The callbacks that the user of a `simulation` has registered.
struct world_hooks {
  /// The function that world::leader() uses to resolve faults that target the leader.
  std::function<std::string()> leader_locator;
  /// The predicate that decides whether a fault may destroy a node's disk. Without a predicate, any
  /// disk may be destroyed.
  std::function<bool(const std::string&)> disk_loss_guard;
  std::function<void(const std::string&)> on_step;
  simulation::job_duration_function job_duration;
  std::vector<std::pair<std::string, std::function<std::optional<std::string>()>>> checks;
  std::vector<simulation::replica_check> replica_checks;
};

class world {
 public:
  explicit world(simulation_options options);
  ~world();

  // -- components
  const duration& now() const { return now_; }
  const simulation_options& options() const { return options_; }
  const seed_tree& seeds() const { return seeds_; }
  caf::actor_system& system() { return system_.actors(); }
  sim_network& network() { return network_; }
  world_hooks& hooks() { return hooks_; }
  timeline& log() { return timeline_; }
  random_stream& workload_random() { return workload_random_; }
  std::vector<std::unique_ptr<node>>& nodes() { return nodes_; }
  const std::vector<std::string>& names() const { return names_; }
  node& add_node(const std::string& name, node_program program, bool is_member);
  node& add_foreign_node(const std::string& name, node_program program, foreign_identity identity);
  understudy::sim::foreign_cluster& foreign() { return foreign_; }
  node& find(std::string_view name);
  node* find(node_id id);
  std::vector<peer> members() const;

  /// Returns the name of the current leader, as given by `world_hooks::leader_locator`. Returns the
  /// lowest node name if that function is unset or names no leader.
  std::string leader() const;
  bool may_lose_disk(const std::string& node) const {
    return !hooks_.disk_loss_guard || hooks_.disk_loss_guard(node);
  }

  // -- scheduling
  void schedule_frame(std::uint32_t from, std::uint32_t to, duration delay, frame f, bool damaged);
  void schedule_timer(const incarnation& process, duration local_delay, caf::actor receiver,
                      task work);
  void schedule_disk_item(const incarnation& process, std::size_t lane, duration delay);
  void schedule_call(duration delay, std::function<void()> f);
  /// Reschedules, at the current time, the events that were deferred while `process` was paused. If
  /// the process has ended, drops its frames.
  void requeue(const incarnation& process, std::vector<event> deferred);

  // Processes the next event. Returns false if no event is due at or before the virtual time
  // `limit`.
  bool step(duration limit);
  void run_to(duration end);
  bool run_until(const std::function<bool()>& done, duration limit);
  /// Runs `f` and then all actors that have messages. Counts each actor that is spawned or
  /// terminated meanwhile as an actor of the simulated node process `process`.
  void run_iteration(incarnation& process, const std::function<void()>& f);

  // -- logging and checks
  void log_event(std::string message, severity level = severity::info);
  void log(const incarnation& process, severity level, std::string message, bool is_call = false,
           std::string_view name = {}, std::initializer_list<log_field> fields = {});
  /// Records an invariant violation. The run fails after the current event. Only the first
  /// violation is kept.
  void report_violation(std::string message);
  /// Runs check_invariants() and the registered replica checks on the changed replicas of `target`.
  void check_replicas(node& target);
  const coverage_counts& coverage() const { return coverage_; }
  std::uint64_t hash() const { return hash_.value(); }
  std::uint64_t event_count() const { return event_count_; }
  [[noreturn]] void fail(const std::string& message);

  /// The number of calls to heal_all(). A fault that was scheduled under a lower number is ignored,
  /// which is how heal_all() cancels scheduled faults.
  std::uint64_t plan_generation = 0;
  /// By node: the start count of the last process that may exit, because it may be the first to
  /// read files that a fault has altered.
  std::map<std::string, std::uint64_t> last_excused_start;

 private:
  friend void understudy::simulate_work(duration length);
  friend void understudy::simulate_crash();
  friend bool is_inside_actor(const node& any);

  /// Advances the time within the running iteration of `process`. See simulate_work().
  void spend_time(incarnation& process, duration length);
  /// Ends the running handler of `process` by an exception, and then the process.
  [[noreturn]] void crash_in_handler(incarnation& process, message::Crash::Cause cause);
  /// Drops the frames that end with `process`: those that have waited for it, and those that a slow
  /// handler would have sent later.
  void drop_frames_of(const incarnation& process);
  std::size_t run_actors(const incarnation& process);
  void dispatch(event e);
  void dispatch_to_node(node& target, event& e);
  void fire_timer(node& target, event& e);
  void schedule_caf_wakeup(incarnation& process);
  void fire_caf_timers(node& target, incarnation& process);
  void hash_event(const event& e);
  void run_checks();

  simulation_options options_;
  seed_tree seeds_;
  duration now_{0};
  duration iteration_started_at_{0};
  stepped_system system_;
  event_queue queue_;
  timeline timeline_;
  trace_hash hash_;
  coverage_counts coverage_;
  std::uint64_t event_count_ = 0;
  /// Counts consecutive events without progress of the virtual time, to detect livelocks.
  std::uint64_t events_at_current_time_ = 0;
  random_stream workload_random_;
  /// The simulated nodes, in the order in which the nodes were added. Events refer to a node by the
  /// index in this vector.
  std::vector<std::unique_ptr<node>> nodes_;
  std::vector<std::string> names_;  ///< The node names, sorted.
  understudy::sim::foreign_cluster foreign_;
  sim_network network_;
  world_hooks hooks_;
  std::optional<std::string> violation_;
  bool in_iteration_ = false;
  bool failed_ = false;
};

}  // namespace understudy::sim
