#pragma once
/// A simulated cluster that runs the list-append service, optionally partitioned, with random
/// clients.
///
/// simulated_cluster checks invariants after every event. finish() adds these end-of-run checks:
/// - The history is linearizable, no acknowledged item is lost or duplicated, and the replicas
///   agree.
/// - With async acknowledgement, the first two checks are replaced by loss reconciliation: each
///   group's loss journal must list exactly the group's lost acknowledged writes.
/// - With interval syncing, writes may be lost only if a leader reported that a majority lost
///   power.

#include <understudy/simulated_cluster.hpp>

#include "actors/replication/leader_follower/group.hpp"
#include "runtime/core/coverage.hpp"
#include "tests/actors/replication/leader_follower/simulated/list_client.hpp"
#include "tests/actors/replication/leader_follower/simulated/loss_reconciliation.hpp"
#include "tests/actors/replication/leader_follower/simulated/truncation_observer.hpp"

#include <map>
#include <memory>
#include <string>
#include <vector>

namespace understudy::test {

/// Returns limits with small log segments. Simulated nodes restart often and read the whole last
/// segment on each start.
inline replica_limits small_segments() {
  replica_limits limits;
  limits.log.segment_bytes = limits.snapshot_bytes = limits.retention.bytes = 256u << 10;
  return limits;
}

/// Returns limits that trigger a snapshot every few entries and retain almost no log behind the
/// snapshot.
inline replica_limits tiny_snapshots() {
  replica_limits limits;
  limits.snapshot_bytes = 3000;
  limits.snapshot_chunk_bytes = 1000;
  limits.snapshot_rate = 4u << 20;
  limits.retention.bytes = 2000;
  limits.log = {.segment_bytes = 4096, .cache_bytes = 2048};
  return limits;
}

/// Returns `limits` with a log sync interval of 50 ms.
inline replica_limits synced_at_intervals(replica_limits limits) {
  limits.log.sync_interval = std::chrono::milliseconds{50};
  return limits;
}

class sim_cluster {
 public:
  explicit sim_cluster(cluster_options how, replica_limits limits = small_segments(),
                       raft::acknowledge_policy acknowledge = {});

  simulated_cluster& cluster() { return cluster_; }
  simulation& sim() { return cluster_.world(); }
  workload& work() { return *work_; }

  /// Starts a client on every running node that has none.
  void start_clients();
  std::string leader() const { return cluster_.leader(); }
  std::uint64_t leader_epoch() const;
  /// Runs until a leader of a newer epoch is elected. Returns false if `limit` passes first.
  bool wait_for_leader(duration limit);
  /// Makes run() drain and undrain random nodes, which changes the members of the groups.
  void start_conf_changes();

  /// Plays the fault plan while clients run, then calls heal_and_expect_progress().
  void run();
  /// Restarts all failed nodes and ends all faults. Fails the run unless requests complete again.
  void heal_and_expect_progress();
  /// Stops the workload, waits for pending requests, and checks the history and the replicas.
  void finish();
  /// Returns the final records of the replicas. Valid only after finish().
  const final_lists& final_records() const { return final_; }
  /// Returns true if an elected leader may lack entries that a majority had acknowledged.
  bool majority_lost_power() {
    return sim().coverage().count(coverage_point::majority_lost_power) > 0;
  }
  /// Returns a separate disk port for the node's simulated disk.
  std::shared_ptr<disk> disk_of(const std::string& node);
  /// Starts recording log truncations, which finish() compares with the loss journals. Use only in
  /// runs that lose no disk.
  void observe_truncations();
  const truncation_observer& truncations() const { return truncations_; }
  /// Reads all loss journals from the node's disk.
  std::vector<journaled_loss> journaled_losses(const std::string& node);

 private:
  struct final_state {
    log_index applied;
    final_lists lists;
  };
  /// Maps each node to the final states of its replicas, indexed by partition.
  using final_states_by_node = std::map<std::string, std::vector<final_state>>;

  bool all_wait_for_commit() const;
  void drain_or_undrain_any_node();
  void make_all_voters();
  /// Returns one line per running replica, for failure messages.
  std::string describe_replicas();
  bool nothing_may_be_lost();
  bool power_loss_exceeded_tolerance();
  void read_everything();
  void check_final_states();
  /// Checks that all replicas of the partition have equal records and that each key belongs to the
  /// partition.
  void check_records(std::uint32_t partition, const final_states_by_node& ends);
  void check_truncations(const std::string& node);
  /// Kills the node and reads the state of its replicas from disk.
  std::vector<final_state> final_states_of(const std::string& node);
  static final_state final_state_of(raft::replica_store& store);
  std::vector<std::string> loss_directories_of(const std::string& node);

  std::shared_ptr<workload> work_;
  bool changes_members_ = false;
  simulated_cluster cluster_;
  final_lists final_;
  truncation_observer truncations_;
  bool observes_truncations_ = false;
  /// Maps each node to the start count at which its client was spawned.
  std::map<std::string, std::uint64_t> clients_at_;
};

}  // namespace understudy::test
