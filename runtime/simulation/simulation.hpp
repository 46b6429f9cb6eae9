#pragma once
/// Deterministic simulation of a whole cluster in one process and in virtual time, in the style of
/// FoundationDB's simulator and TigerBeetle's VOPR.
///
/// The simulation runs the production actors in one thread, on CAF's test scheduler. Each node
/// has a simulated clock, disk, executor and network links, all of which support fault injection.
/// The same seed and the same calls give the same trace_hash() in every run and every build. The
/// simulator has no global state, so several simulations can exist at once.
///
///   understudy::simulation sim{{.nodes = {"a", "b", "c"}, .seed = test_seed()}, program};
///   sim.run_for(1s);
///   sim.network().split({"a"}, {"b", "c"});
///   EXPECT_TRUE(sim.run_until([&] { return leader_of(sim) == "b"; }, 3s));
///   sim.node("a").crash();
///
/// An event is a frame arrival, a timer, a finished work item or a fault. After each event, the
/// simulator runs the actors until all actors are idle, and then runs the registered checks.
///
/// The simulator throws simulation_failure if a check fails, an actor violates an invariant, an
/// actor outlives the actor's node, or the actors never become idle. The message contains the seed
/// and the last entries of the timeline.

#include "runtime/core/config/timing.hpp"
#include "runtime/node/program.hpp"
#include "runtime/simulation/faults/fault_plan.hpp"
#include "runtime/simulation/faults/timeline.hpp"
#include "runtime/simulation/machine/sim_network.hpp"
#include "runtime/simulation/random_stream.hpp"
#include "runtime/simulation/sim_node.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <vector>

namespace understudy {

class coverage_counts;
class http_transport;

namespace sim {
class world;
}

/// Reports a violation in a simulated run.
struct simulation_failure : std::runtime_error {
  /// Creates a failure whose what() consists of `violation` and `timeline`.
  explicit simulation_failure(const std::string& violation, const std::string& timeline = {})
      : std::runtime_error(timeline.empty() ? violation : violation + "\n" + timeline),
        summary(violation) {}

  /// The message without the timeline.
  std::string summary;
};

/// The settings of a simulation.
struct simulation_options {
  /// The names of the initial nodes.
  std::vector<std::string> nodes{"a", "b", "c"};
  /// The seed from which all randomness of the run is derived.
  std::uint64_t seed = 1;
  /// The cluster name that every node receives.
  std::string cluster = "simulated";
  /// The heartbeat intervals and timeouts that every node uses.
  understudy::timing timing = {};
  /// If true, the constructor of the simulation starts all nodes.
  bool auto_start = true;
  /// The delay after which a node restarts if the node's root actor exits unexpectedly, as under a
  /// process supervisor. 0 disables the automatic restart.
  duration restart_delay{0};
  /// If true, the timeline (the simulation's log of node messages and faults) also includes debug
  /// log messages.
  bool debug_logs = false;
  /// Answers the HTTP requests of all nodes' effects. If null, each such request fails.
  std::shared_ptr<http_transport> http = {};
  /// If set, receives a description of each exception in the application's code, and of each
  /// process that exits by itself. An exit is not reported if the cluster has removed the node, or
  /// if the node's disk has had a fault. The function may run inside an actor, and must not throw.
  std::function<void(const std::string& description)> on_failure = {};
};

/// A simulated cluster with a virtual clock, fault injection and invariant checks. Not thread-safe.
class simulation {
 public:
  /// @internal Creates the nodes in `options.nodes`, each of which runs `program`.
  simulation(simulation_options options, node_program program);
  /// Kills all running nodes.
  ~simulation();
  simulation(const simulation&) = delete;
  simulation& operator=(const simulation&) = delete;

  /// Returns the virtual time since the start of the simulation.
  duration now() const;
  /// Processes events until the virtual time has advanced by `length`.
  void run_for(duration length);
  /// Processes events until `done()` returns true. Evaluates `done()` before the first event and
  /// after each event. Returns false if `limit` of virtual time elapses first.
  [[nodiscard]] bool run_until(const std::function<bool()>& done, duration limit);
  /// Schedules `f` to run as a separate event after `delay` of virtual time.
  void after(duration delay, std::function<void()> f);
  /// Sets a hook that runs after each step of an actor, even between the steps of one simulation
  /// event. The hook receives the name of the actor's node. The hook may send messages to that
  /// node's actors, to emulate another thread of the process, such as a socket or HTTP thread.
  void set_step_hook(std::function<void(const std::string& node)> f);
  /// Returns the duration of a job that the plain actor with the name `actor` starts on `node`.
  using job_duration_function =
      std::function<duration(const std::string& node, const std::string& actor)>;
  /// Makes each job (actor::run_job()) that starts from now on take `length` of virtual time,
  /// instead of a random time of up to 20 ms. The job's function runs at the end of that time. A
  /// function that takes a stop token runs as soon as the token is stopped.
  void set_job_duration(duration length);
  /// Like the previous function, but calls `f` at the start of each job.
  void set_job_duration(job_duration_function f);

  /// Returns the node called `name`. Throws simulation_failure if no such node exists.
  sim::node& node(std::string_view name);
  const std::vector<std::string>& nodes() const;  ///< Returns the names of all nodes, sorted.
  /// Returns the simulated network, which offers partitions, message loss and delays.
  sim::sim_network& network();
  /// Adds a node without starting the node. If `is_member` is true, nodes that start later include
  /// the new node in their list of cluster nodes. Pass false for a client outside the cluster.
  /// @internal
  sim::node& add_node(const std::string& name, node_program program, bool is_member = true);
  /// Returns the random stream that is reserved for the test's workload.
  sim::random_stream& random();

  /// Schedules the faults of `plan` relative to the current time. Returns the plan with
  /// `fault_plan::generate` expanded into concrete faults. Throws simulation_failure if a fault
  /// names an unknown node or too few nodes.
  fault_plan play(fault_plan plan);
  /// Sets the function that returns the name of the current leader. Faults that target
  /// `current_leader` call `locator` to choose a node. If no function is set or the function
  /// returns an empty name, such faults target the node with the lowest name.
  void set_leader_locator(std::function<std::string()> locator);
  /// Sets a predicate that runs before a fault wipes or overwrites a node's disk, as
  /// fault_kind::replace does. If the predicate returns false, the fault is skipped.
  void set_disk_loss_guard(std::function<bool(const std::string& node)> guard);
  /// Runs a safety phase: injects random faults of intensity `level` for `length`, and then calls
  /// heal_all(). Returns the generated plan. Call run_for() or run_until() afterwards to check
  /// liveness.
  fault_plan run_with_faults(intensity level, duration length);
  /// Injects random faults generated from the options `generator`, and then calls heal_all().
  /// Returns the generated fault plan.
  fault_plan run_with_faults(const generator_options& generator);
  /// Heals the network and all disks and clocks, resumes paused nodes, and restarts nodes that are
  /// down. Cancels the remaining faults of all plans.
  void heal_all();

  /// Registers a check that runs after every event. `f` returns a description of the violation, or
  /// nullopt if the check passes. `name` prefixes the failure message.
  void add_check(std::string name, std::function<std::optional<std::string>()> f);
  /// A check of one replica. Returns a description of the violation, or nullopt if the check
  /// passes.
  /// @internal
  using replica_check = std::function<std::optional<std::string>(sim::node&, const inspectable&)>;
  /// Registers an invariant check for replicas. Whenever a simulation event has reached a replica,
  /// `f` runs for that replica, after the replica's own check_invariants().
  /// @internal
  void add_replica_check(replica_check f);
  /// Returns a hash of all events and log messages so far. The hash covers each event's time, kind,
  /// sender and receiver, and the type and bytes of each frame.
  std::uint64_t trace_hash() const;
  /// Returns the number of events processed so far.
  std::uint64_t event_count() const;
  /// Returns how often the nodes have hit each coverage mark (a marked, rarely executed branch).
  /// @internal
  const coverage_counts& coverage() const;
  /// Returns the seed of this simulation.
  std::uint64_t seed() const;
  /// Returns the most recent log messages and faults, oldest first.
  const sim::timeline& timeline() const;
  /// Adds `message` to the timeline, for example to record a step of the test.
  void log(std::string message);
  /// Aborts the simulation by throwing simulation_failure with `message`, the seed, and the most
  /// recent log messages and faults.
  [[noreturn]] void fail(const std::string& message) const;

 private:
  std::unique_ptr<sim::world> world_;
};

}  // namespace understudy
