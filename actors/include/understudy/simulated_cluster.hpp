#pragma once
/// Deterministic simulation testing for services: runs a whole cluster in one process, in virtual
/// time.
///
/// @code
///   understudy::simulated_cluster cluster{{.nodes = 3, .seed = understudy::test_seed()}, house};
///   ASSERT_TRUE(cluster.wait_for_leader());
///   cluster.network().isolate({cluster.leader()});
///   auto bid = cluster.client_at("b").call<Bid>(understudy::ref<auction>{"lot-0"}, ...);
///   EXPECT_TRUE(bid.wait().done());
/// @endcode
///
/// The nodes run the same actors, supervisors and configuration as understudy::main(). Only the
/// clock, the network, the disk and the random numbers are simulated, and the seed determines the
/// entire run.
///
/// After every event, the simulator checks the invariants of each store and role, and the
/// invariants across replicas (see cluster_invariants). The simulator also checks that messages
/// between leader-follower entities are handled exactly once and in order, and runs a quarter of
/// all effects twice. An exception in the application's code and the exit of a node are violations
/// too, unless the test calls allow_failure(). A violation throws simulation_failure with the seed
/// and the last lines of the simulation's event log (the timeline). All durations in this header
/// are virtual time.

#include <understudy/app.hpp>
#include <understudy/http.hpp>
#include <understudy/probe.hpp>
#include <understudy/simulated_connection.hpp>  // IWYU pragma: export

#include "actors/testkit/simulated_client.hpp"         // IWYU pragma: export
#include "runtime/simulation/faults/fault_plan.hpp"    // IWYU pragma: export
#include "runtime/simulation/machine/sim_clock.hpp"    // IWYU pragma: export
#include "runtime/simulation/machine/sim_disk.hpp"     // IWYU pragma: export
#include "runtime/simulation/machine/sim_network.hpp"  // IWYU pragma: export
#include "runtime/simulation/sim_node.hpp"             // IWYU pragma: export
#include "runtime/simulation/simulate_work.hpp"        // IWYU pragma: export
#include "runtime/simulation/simulation.hpp"           // IWYU pragma: export

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <vector>

namespace understudy {

/// What remains of a simulated run after its cluster is gone.
struct run_record {
  /// The last lines of the simulation's event log.
  std::string timeline;
  /// A hash of all events, which two runs share only if they were the same.
  std::uint64_t trace_hash = 0;
};

/// The size, replication settings and faults of a simulated cluster.
struct cluster_options {
  /// The number of initial nodes, named "a" to "z" and then "za" to "zz". At most 52.
  std::size_t nodes = 3;
  /// The random seed. The same options always produce the same run.
  std::uint64_t seed = 1;
  /// The heartbeat intervals and timeouts of the nodes.
  understudy::timing timing = {};
  /// How severe the generated faults are. Ignored if `plan` gives an explicit fault plan.
  intensity fault_intensity = intensity::rough;
  /// The length of the generated fault plan.
  duration fault_duration = std::chrono::seconds{10};
  /// An explicit fault plan for simulated_cluster::run_safety_phase(), instead of a generated plan.
  std::optional<fault_plan> plan = {};
  /// If set, is filled in when the cluster is destroyed, for a failure report.
  std::shared_ptr<run_record> record = {};
  /// The delay before a node that exited by itself is restarted, as by a process supervisor.
  duration restart_delay = std::chrono::milliseconds{200};
  /// The number of partitions of the program's first service.
  std::uint32_t partitions = 1;
  /// The replication pattern of the program's first service.
  replication_pattern replication = replication_pattern::leader_follower;
  /// How handlers see concurrent writes to one record (leader-leader and leaderless).
  conflict_policy conflicts = conflict_policy::newest;
  /// The number of replicas of each partition (leader-follower and leaderless). 0 means all nodes.
  std::uint32_t replicas = 0;
  /// Leaderless only: true selects `coordinator = "client"`.
  bool clients_coordinate = false;
  /// The default acknowledgement level of the first service. nullopt selects the pattern's default.
  std::optional<acknowledgement> acknowledge = {};
  /// Leaderless only: the default read level. If unset, `async` implies local reads.
  read_policy reads = {};
  /// The number of witnesses, which vote but store no records. The last initial nodes are the
  /// witnesses. Must be less than half of `nodes`.
  std::size_t witnesses = 0;
  /// The election priorities by node name, from 1 to 100. The default is 1.
  std::map<std::string, unsigned> priorities = {};
  /// Changes the configuration of the nodes, for example to add a service_config for a further
  /// service. Without such an entry, a further service has one leader-follower partition.
  std::function<void(cluster_config&)> configure = {};
  /// Answers the HTTP requests of effects in place of the network. The function simulates a network
  /// error or a timeout by throwing std::runtime_error. If unset, each request fails.
  shared_function<http::response(const http::request&)> answer_http = {};
};

/// Returns the fault plan of `options`: the explicit plan if set, otherwise the plan generated from
/// the seed.
fault_plan fault_plan_of(const cluster_options& options);

/// Returns a configuration for `make_program()` in a simulation. The configuration has the
/// production defaults except for much smaller logs, because simulated nodes restart often and all
/// their disks are held in memory. If `service` is not empty, the service of that name gets the
/// partitioning and replication settings of `options`.
cluster_config simulated_config(const std::string& service = {},
                                const cluster_options& options = {});

/// The leader of one epoch.
struct leadership {
  /// The epoch (Raft's term).
  understudy::epoch epoch;
  /// The name of the leader's node.
  std::string node;
};

class cluster_invariants;
struct cluster_view;
class elastic_operator;
class failure_checker;

/// The part of a simulated_cluster that creates the cluster, and adds and removes nodes.
class simulated_membership {
 public:
  /// Runs the command `init` at `node`, and waits for its outcome. Only a cluster whose
  /// cluster_options::configure clears `auto_init` needs the command.
  /// @returns the reason why the cluster was not created.
  status init(std::string_view node = "a");
  /// Starts the new node `name` in `zone`, and adds the node to the cluster as `run --join` does.
  /// The join proceeds as time passes. With `as_witness`, the node stores no records.
  void join(const std::string& name, const std::string& zone = {}, bool as_witness = false);
  /// Asks the controller to give the node `name` the membership `next`, as `nodes drain`, `nodes
  /// undrain` and `nodes remove` do. Repeats the request as time passes, until it is accepted.
  void set_membership(const std::string& name, node_membership next);
  /// @internal Returns the newest cluster view of any running node.
  std::shared_ptr<const cluster_view> view() const;
  /// Runs the cluster until all requested joins and drains have ended, no replica moves, the
  /// planner proposes no move, and all running members have the newest view.
  /// @returns false if `limit` was reached first.
  [[nodiscard]] bool wait_for_moves(duration limit = std::chrono::seconds{60});

 protected:
  /// @internal Sends the commands, and checks the nodes' views.
  std::shared_ptr<elastic_operator> operator_;
};

/// A simulated cluster with clients, fault injection and invariant checks.
///
/// Virtual time passes only inside the functions that advance or wait. These functions throw
/// simulation_failure if an invariant is violated. Functions with a `partition` parameter refer to
/// the program's first service.
class simulated_cluster : public simulated_membership {
 public:
  /// Creates a cluster that runs one service. `factory` is called at each node start, so only
  /// records survive a crash, as on real machines.
  simulated_cluster(cluster_options options, std::function<service()> factory);
  /// Creates a cluster that runs an application. `factory` is called at each node start.
  simulated_cluster(cluster_options options, const app_factory& factory);
  /// Creates a cluster in which all nodes share one service object.
  /// @throws std::invalid_argument if a handler has captures, which would survive a crash.
  simulated_cluster(cluster_options options, const service& shared_service);
  /// Creates a cluster in which all nodes share one application object.
  /// @throws std::invalid_argument if a handler has captures, which would survive a crash.
  simulated_cluster(cluster_options options, const app& application);
  /// @internal Creates a cluster that runs an arbitrary node program. The other member functions
  ///   refer to `service`, which has `partitions`.
  simulated_cluster(cluster_options options, node_program program, std::string service,
                    partitioning partitions = {});
  ~simulated_cluster();

  /// Returns the underlying simulation, for injecting faults and adding checks.
  simulation& world() { return sim_; }
  /// Returns the simulated network, for isolating nodes and disturbing links.
  sim::sim_network& network() { return sim_.network(); }
  /// Returns the node `name`, which a test can crash, pause or restart.
  sim::node& node(std::string_view name) { return sim_.node(name); }
  /// Returns the names of all nodes, including the nodes that have joined or left.
  const std::vector<std::string>& nodes() const { return sim_.nodes(); }
  /// Returns a client of the first service on `node`. Each `client_index` selects a separate
  /// client. The client is created on first use and lives as long as the cluster.
  simulated_client& client_at(std::string_view node, unsigned client_index = 0);
  /// Returns a client of the service `name` on `node`. See client_at().
  /// @throws std::invalid_argument if the application has no such service.
  simulated_client& client_for(std::string_view name, std::string_view node,
                               unsigned client_index = 0);
  /// Opens a TCP connection to the actors of `on_each_connection(key)` on `node`, from the IP
  /// address `address`.
  /// @throws std::invalid_argument if the program has no such actors.
  simulated_connection connect(std::string_view node, const std::string& key,
                               const std::string& address = "127.0.0.1");

  /// Replaces the effect `of` by a probe on all nodes, from now on. The probe receives every
  /// attempt, including the deliberate repeats, and accepts each attempt unless probe::on()
  /// responds.
  /// @throws std::logic_error if the cluster was not created from an application or a service.
  template <class T>
  understudy::probe<T> probe(const ref<T>& of) {
    static_assert(T::kind_of_receiver == detail::receiver_kind::effect,
                  "in a cluster, a probe replaces an effect; use read() or watch() for an entity");
    return understudy::probe<T>{probe_at({typeid(T).name(), of.key()})};
  }
  /// Lets the run continue after each failure whose description contains `text`, from now on. A
  /// failure is an exception in the application's code, or a node that exits by itself. Its
  /// description names the actor or handler, the node and the exception, as in "the actor worker on
  /// b has failed: stoi". The failure need not occur. `rejected` and `retry_after` are no failures.
  void allow_failure(std::string text);
  /// Returns the number of dead letters in all services, as seen by the node with the most.
  std::uint64_t dead_letter_count() const;

  /// Returns the virtual time since the start of the run.
  duration now() const { return sim_.now(); }
  /// Runs the cluster for `length`.
  void advance(duration length) { sim_.run_for(length); }
  /// Runs the cluster until `done()` returns true, but for at most `limit`.
  /// @returns false if the limit was reached first.
  [[nodiscard]] bool advance_until(const std::function<bool()>& done, duration limit);
  /// Calls `f` every `interval`, between simulation events, until `f` returns false.
  void run_every(duration interval, shared_function<bool()> f);

  /// Returns the name of the running node that leads `partition` in the highest epoch, or an empty
  /// string if there is no leader. With leader-leader or leaderless replication, returns the first
  /// node that accepts writes.
  std::string leader(std::uint32_t partition = 0) const;
  /// Returns the leader of the highest epoch so far, even if that node is down. Returns nullopt
  /// before the first election.
  std::optional<leadership> latest_leadership(std::uint32_t partition = 0) const;
  /// Runs the cluster until every partition has a leader.
  /// @returns false if `limit` was reached first.
  [[nodiscard]] bool wait_for_leader(duration limit = std::chrono::seconds{5});
  /// Asks the current leader of `partition` to transfer leadership to the node `name`, as an
  /// operator would. Does not wait, and the leader may reject the request. Does nothing if there is
  /// no leader.
  void request_leadership_transfer(std::string_view name, std::uint32_t partition = 0);
  /// Runs the cluster until one of `candidates` leads the first partition.
  /// @returns false if `limit` was reached first.
  [[nodiscard]] bool wait_for_leader_among(const std::vector<std::string>& candidates,
                                           duration limit = std::chrono::seconds{5});
  /// Repeats request_leadership_transfer() until the node `name` leads the first partition.
  /// Requires a healthy cluster.
  /// @returns false if `limit` was reached first.
  [[nodiscard]] bool transfer_leadership(std::string_view name,
                                         duration limit = std::chrono::seconds{10});
  /// Returns the members of the group of `partition` according to its leader, or all nodes if there
  /// is no leader.
  std::vector<std::string> members(std::uint32_t partition = 0) const;
  /// Returns the number of voters of the first partition according to its leader, or 0 if there is
  /// no leader.
  std::size_t voter_count() const;
  /// Returns true if, in every partition, all members are running, and all replicas except
  /// witnesses have applied the same entries and hold the same records.
  bool replicas_agree() const { return describe_divergence().empty(); }
  /// Describes the first difference between replicas, or returns an empty string if the replicas
  /// agree.
  std::string describe_divergence() const;

  /// Returns the name of the node that runs the instance of `singleton`, or an empty string if no
  /// instance is running. With `safety = "heartbeat"` several instances may run; the function then
  /// returns the first such node.
  std::string singleton_node(std::string_view singleton) const;

  /// Returns the fault plan that run_safety_phase() plays.
  const fault_plan& plan() const { return plan_; }
  /// Tests safety: injects the faults of plan() and runs the cluster for the length of the plan.
  /// Does not heal the remaining faults afterwards.
  void run_safety_phase();
  /// Tests liveness: heals all faults, restarts all nodes, and waits for the cluster to converge.
  /// Within `limit`, each partition must have a leader, and at some moment its replicas must agree
  /// and hold every entry that was ever committed. At some moment, all messages between entities
  /// must be delivered and all effects finished. Pending timers do not count. At some moment,
  /// each plain actor must run on every member, and each singleton on one. All moves must end
  /// first.
  /// @throws simulation_failure if the cluster does not converge within `limit`.
  void run_liveness_phase(duration limit = std::chrono::seconds{20});

 private:
  struct instruments;

  simulated_cluster(cluster_options options, const app_factory& factory, const app& first,
                    std::shared_ptr<instruments> attached);
  std::shared_ptr<detail::probe_state> probe_at(const detail::call_address& address);
  void await_agreement(duration deadline);
  void await_actors(duration deadline);
  std::string locate_leader() const;
  std::string describe_pending_messages() const;
  std::vector<std::pair<std::string, const inspectable*>> replicas(std::uint32_t partition) const;
  bool has_metadata_group() const;
  bool may_lose_disk(const std::string& name) const;
  bool may_lose_replica(const std::string& name, const std::string& service,
                        const partition_id& partition) const;
  bool other_replicas_agree(const std::string& name, std::uint32_t partition) const;
  bool disk_counts_for_quorum(const std::string& name, const std::string& log) const;
  const inspectable* leader_replica(std::uint32_t partition) const;
  std::string describe_divergence(std::uint32_t partition) const;
  bool is_caught_up(std::uint32_t partition) const;

  std::shared_ptr<instruments> instruments_;  ///< Null if the cluster runs a `node_program`.
  std::string service_;
  /// The names of the services, or nullopt if the cluster runs a `node_program`.
  std::optional<std::set<std::string, std::less<>>> service_names_;
  partitioning partitions_;
  /// The group names, by partition index. Empty if the program has no replicated first service.
  std::vector<std::string> groups_;
  /// The names of the plain actors, with true for a singleton.
  std::map<std::string, bool> actors_;
  std::shared_ptr<run_record> record_;
  std::shared_ptr<failure_checker> failures_;
  std::unique_ptr<cluster_invariants> invariants_;
  mutable simulation sim_;
  fault_plan plan_;
  replication_pattern replication_;
  /// The simulated clients. The key is the node name, the client index on that node, and the name
  /// of the service that the client calls (empty for the first service).
  std::map<std::tuple<std::string, unsigned, std::string>, std::unique_ptr<simulated_client>>
      clients_;
};

}  // namespace understudy
