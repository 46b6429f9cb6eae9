#pragma once
/// A cluster of a service in one process under virtual time: for tests of one's own service.
///
///   understudy::simulated_cluster cluster{{.nodes = 3, .seed = understudy::test_seed()},
///   counter_service}; ASSERT_TRUE(cluster.elects_leader());
///   cluster.network().isolate({cluster.leader()});
///   auto add = cluster.client_at("b").call<Add, Total>([](Add::Builder add) { ... });
///   cluster.advance(5s);
///   EXPECT_TRUE(add.done());
///
/// The nodes run what understudy::main runs: the same actors, supervision and configuration; only
/// the ports under them are simulated. Everything comes from the seed. Checked after every event:
/// the invariants of every store and role, and what must hold among the replicas (cluster_checks).
/// What is broken throws simulation_failure, with the seed and the end of the timeline. Limits
/// given to functions are virtual time.

#include <understudy/app.hpp>

#include "actors/testkit/cluster_invariants.hpp"
#include "actors/testkit/simulated_client.hpp"
#include "runtime/simulation/simulation.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

namespace understudy {

struct cluster_options {
  std::size_t nodes = 3;  ///< named "a", "b", ...; at most 26
  /// Further nodes, named after those, that start_spares() starts: they found no group, but may be
  /// added to one.
  std::size_t spares = 0;
  std::uint64_t seed = 1;
  understudy::timing timing = {};
  /// What safety_phase() plays for `length`: made from the seed, or `plan`.
  intensity fault_intensity = intensity::rough;
  duration fault_duration = std::chrono::seconds{10};
  std::optional<fault_plan> plan = {};
  /// Gets the end of the timeline when the cluster is destroyed: a run may be judged only after.
  std::shared_ptr<std::string> final_timeline = {};
  /// A node that ends by itself is started again after this long, as by a launcher.
  duration restart_delay = std::chrono::milliseconds{200};
  /// Of the program's first service.
  std::uint32_t partitions = 1;
  /// Of the program's services.
  replication_pattern replication = replication_pattern::leader_follower;
  /// Where several nodes write: "siblings" shows all versions to handlers that ask for them.
  conflict_policy conflicts = conflict_policy::newest;
  /// Leaderless: how many nodes own each partition; 0: all.
  std::uint32_t replicas = 0;
  /// The same: coordinator = "client".
  bool clients_coordinate = false;
  /// So many of the nodes, the last ones, vote on it and keep no records.
  std::size_t witnesses = 0;
  /// To lead, by name; 1 where none is given. One of priority 0 that leads or stands is a failure.
  std::map<std::string, unsigned> priorities = {};
};

/// The plan of these options: theirs, or the one made from the seed.
fault_plan fault_plan_of(const cluster_options& options);

/// The last ones, as many as there are to be.
std::vector<std::string> witnesses_of(const cluster_options& options);

/// For make_program(): as live but for smaller logs, since nodes start often here, and all disks
/// lie in this process's memory. `service`: one that is divided and replicated like this.
cluster_config simulated_config(const std::string& service = {},
                                const cluster_options& options = {});

class simulated_cluster {
 public:
  /// `make` is called for each start of a node, so that only records outlive a crash, as on real
  /// machines.
  simulated_cluster(cluster_options options, std::function<service()> factory);
  simulated_cluster(cluster_options options, const app_factory& factory);
  /// One that all nodes share. Throws std::invalid_argument when its handlers have captured
  /// something: that would outlive a crash.
  simulated_cluster(cluster_options options, const service& shared_service);
  simulated_cluster(cluster_options options, const app& application);
  /// Any program. `service`: the name of the one that is asked about when none is named, which is
  /// divided like this.
  simulated_cluster(cluster_options options, node_program program, std::string service,
                    partitioning partitions = {});
  ~simulated_cluster();

  // -- parts
  simulation& world() { return sim_; }
  sim::sim_network& network() { return sim_.network(); }
  sim::node& node(std::string_view name) { return sim_.node(name); }
  const std::vector<std::string>& nodes() const { return sim_.nodes(); }
  void start_spares();
  /// The client number `number` on that node. Lives as long as the cluster.
  simulated_client& client_at(std::string_view node, unsigned client_index = 0);
  /// The same of another service of the program, or of a singleton, by its name.
  simulated_client& client_for(std::string_view name, std::string_view node,
                               unsigned client_index = 0);

  // -- time
  duration now() const { return sim_.now(); }
  void advance(duration length) { sim_.run_for(length); }
  [[nodiscard]] bool advance_until(const std::function<bool()>& done, duration limit);
  /// Calls `f` every `interval` from now on, between events, until it returns false.
  void run_every(duration interval, std::function<bool()> f);

  // -- who leads, and whether the replicas agree: of the first partition, unless another is named
  /// The running node that leads in the newest epoch; empty when there is none. Where several take
  /// writes, the first of them: of a leaderless service it executes all requests.
  std::string leader(std::uint32_t partition = 0) const;
  /// The newest that there was so far; nullopt before the first.
  std::optional<leadership> latest_leadership(std::uint32_t partition = 0) const {
    return invariants_.latest_leadership(groups_.at(partition));
  }
  /// Of every partition.
  [[nodiscard]] bool wait_for_leader(duration limit = std::chrono::seconds{5});
  /// Asks the present leader to hand over to that node, as an operator does; it may refuse. No
  /// effect when nobody leads.
  void request_leadership_transfer(std::string_view name, std::uint32_t partition = 0);
  /// Whether one of these nodes becomes (or is) leader.
  [[nodiscard]] bool wait_for_leader_among(const std::vector<std::string>& candidates,
                                           duration limit = std::chrono::seconds{5});
  /// Asks so until it leads; needs a healthy cluster.
  [[nodiscard]] bool transfer_leadership(std::string_view name,
                                         duration limit = std::chrono::seconds{10});
  /// The members of the group, as its leader has them; every node when none leads.
  std::vector<std::string> members(std::uint32_t partition = 0) const;
  /// How many of them are voters.
  std::size_t voter_count() const;
  /// Every member runs, and all their replicas have applied the same entries and hold the same
  /// records, in every partition.
  bool replicas_agree() const { return describe_divergence().empty(); }
  /// What differs, for people; empty when they agree.
  std::string describe_divergence() const;

  /// The running node where that singleton's instance lives; empty when there is none. With
  /// safety "heartbeat" the first of several.
  std::string singleton_node(std::string_view singleton) const;

  // -- faults
  /// What safety_phase() plays.
  const fault_plan& plan() const { return plan_; }
  /// Safety under faults: plays the plan for its length. Nothing is healed.
  void run_safety_phase();
  /// Liveness once healed: everything is mended and started, then there must be a leader of every
  /// partition, and its replicas must agree and have every entry that was ever committed, at some
  /// moment of its own within the limit.
  void run_liveness_phase(duration limit = std::chrono::seconds{20});

 private:
  simulated_cluster(cluster_options options, const app_factory& factory, const app& first);
  std::vector<std::pair<std::string, const inspectable*>> replicas(std::uint32_t partition) const;
  bool violates_zero_priority(const std::string& name, const inspectable& replica) const;
  bool may_lose_disk(const std::string& name) const;
  bool may_lose_replica(const std::string& name, std::uint32_t partition) const;
  bool other_replicas_agree(const std::string& name, std::uint32_t partition) const;
  bool disk_counts_for_quorum(const std::string& name, std::uint32_t partition) const;
  const inspectable* leader_replica(std::uint32_t partition) const;
  std::string describe_divergence(std::uint32_t partition) const;
  bool is_caught_up(std::uint32_t partition) const;

  std::string service_;
  /// The program's further services and singletons, and who takes their requests, none: the seat.
  /// Nullopt: the program is not known to be made of any.
  std::optional<std::map<std::string, actor_key, std::less<>>> targets_;
  partitioning partitions_;
  std::vector<std::string> groups_;  ///< their names, by partition
  std::vector<std::string> spares_;
  node_program spare_program_;  ///< of the spares
  std::shared_ptr<std::string> final_timeline_;
  cluster_invariants invariants_;
  mutable simulation sim_;
  fault_plan plan_;
  std::vector<std::string> witnesses_;
  replication_pattern replication_;
  std::map<std::string, unsigned> priorities_;
  /// By node, number, and the singleton if it is of one.
  std::map<std::tuple<std::string, unsigned, std::string>, std::unique_ptr<simulated_client>>
      clients_;
};

}  // namespace understudy
