#pragma once
/// The inside of a simulation: actor system, events, nodes, network. One loop: take the next
/// event, set the time, do it, run the actors until none has a job left, then the
/// checks.
///
/// Owns everything of the run; ports know it through their incarnation and are silent once
/// that has ended. CAF's own clock and timeouts are not used: they stand still.

#include "runtime/caf/systems.hpp"
#include "runtime/coverage.hpp"
#include "runtime/simulation/event_queue.hpp"
#include "runtime/simulation/faults/foreign_cluster.hpp"
#include "runtime/simulation/incarnation.hpp"
#include "runtime/simulation/simulation.hpp"
#include "runtime/simulation/trace_hash.hpp"

#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace understudy::sim {

class world {
 public:
  explicit world(simulation_options options);
  ~world();

  // -- what there is
  const duration& now() const { return now_; }
  const simulation_options& options() const { return options_; }
  const seed_tree& seeds() const { return seeds_; }
  caf::actor_system& system() { return system_.actors(); }
  sim_network& network() { return network_; }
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

  /// Whom a fault aimed at the leader strikes: whom aim() tells, else the first node.
  void set_leader_locator(std::function<std::string()> locator) {
    leader_locator_ = std::move(locator);
  }
  std::string leader() const;
  /// Whether a fault may take this node's disk away; without a guard it may.
  void set_disk_loss_guard(std::function<bool(const std::string&)> guard) {
    disk_loss_guard_ = std::move(guard);
  }
  bool may_lose_disk(const std::string& node) const {
    return !disk_loss_guard_ || disk_loss_guard_(node);
  }

  // -- scheduling
  void schedule_frame(std::uint32_t from, std::uint32_t to, duration delay, frame f, bool damaged);
  void schedule_timer(const incarnation& process, duration local_delay, caf::actor receiver,
                      task work);
  void schedule_disk_job(const incarnation& process, std::size_t lane, duration delay);
  void schedule_call(duration delay, std::function<void()> f);
  /// Takes back what waited for a paused node.
  void requeue(std::vector<event> deferred);

  // -- running
  /// Does the next event if it is not after `limit`.
  bool step(duration limit);
  void run_to(duration end);
  bool run_until(const std::function<bool()>& done, duration limit);
  /// Runs `f` and all that the actors make of it; counts what `who` gained or lost in actors.
  void run_iteration(incarnation& process, const std::function<void()>& f);
  /// Has an actor of `who` handle a frame or a task, as the first thing in its turn.
  template <class Message>
  void deliver(const incarnation& process, const caf::actor& to, Message message) {
    system_.deliver_now(to, std::move(message));
    if (step_hook_) step_hook_(process.name);
  }
  void set_step_hook(std::function<void(const std::string&)> f) { step_hook_ = std::move(f); }

  // -- watching
  void log_event(std::string message, severity level = severity::info);
  void log(const incarnation& process, severity level, std::string message);
  /// An actor broke an invariant: the run fails after this turn.
  void report_violation(std::string message);
  void add_check(std::string name, std::function<std::optional<std::string>()> f);
  void add_replica_check(simulation::replica_check f) { replica_checks_.push_back(std::move(f)); }
  /// Looks at the replicas of a node that has just had an event, if that reached one.
  void check_replicas(node& target);
  const coverage_counts& coverage() const { return coverage_; }
  std::uint64_t hash() const { return hash_.value(); }
  std::uint64_t event_count() const { return event_count_; }
  [[noreturn]] void fail(const std::string& message);

  /// Plans played before the last heal_everything() no longer act.
  std::uint64_t plan_generation = 0;

 private:
  std::size_t run_actors(const incarnation& process);
  void dispatch(event e);
  void dispatch_to_node(node& target, event& e);
  void fire_timer(node& target, event& e);
  void hash_event(const event& e);
  void run_checks();

  simulation_options options_;
  seed_tree seeds_;
  duration now_{0};
  stepped_system system_;
  event_queue queue_;
  timeline timeline_;
  trace_hash hash_;
  coverage_counts coverage_;
  std::uint64_t event_count_ = 0;
  std::uint64_t events_at_current_time_ = 0;  ///< at this very time
  random_stream workload_random_;
  std::vector<std::unique_ptr<node>> nodes_;  ///< in the order added: the index in events
  std::function<std::string()> leader_locator_;
  std::function<bool(const std::string&)> disk_loss_guard_;
  std::vector<std::string> names_;  ///< sorted
  understudy::sim::foreign_cluster foreign_;
  sim_network network_;
  std::vector<std::pair<std::string, std::function<std::optional<std::string>()>>> checks_;
  std::vector<simulation::replica_check> replica_checks_;
  std::function<void(const std::string&)> step_hook_;
  std::optional<std::string> violation_;
  bool in_iteration_ = false;
  bool failed_ = false;
};

}  // namespace understudy::sim
