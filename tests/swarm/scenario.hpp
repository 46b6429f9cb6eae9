#pragma once
/// The plan of one run: a cluster, its work and load, the faults, and the operator's commands.
///
/// To add a feature to the sweep, add a key to cluster_file.cpp, a row to the table of workload.cpp
/// or cluster_operator.cpp, or a kind to the simulator's fault_kinds.cpp.

#include "runtime/simulation/faults/fault_plan.hpp"
#include "tests/swarm/backlog_drill.hpp"
#include "tests/swarm/cluster_file.hpp"
#include "tests/swarm/large_data_drill.hpp"
#include "tests/swarm/partitioning_drill.hpp"

#include "tests/swarm/work.capnp.h"

namespace understudy::swarm {

/// A fault of this length lasts until the run heals everything.
inline constexpr duration lasting = std::chrono::hours{24};

/// The event that each fault waits for, once its time has come.
enum class fault_trigger {
  time,
  log_record,       ///< A node logs something, such as a new role. The fault hits that node.
  acknowledgement,  ///< A client learns that its request is done.
};

struct planned_command {
  duration at;
  std::string name;
  std::uint64_t seed;  ///< Decides the arguments, which depend on the cluster of that moment.
};

/// Lets minutes or hours pass after the storm, while the lasting faults are in force.
struct long_absence {
  duration length{};
  /// How long the links of each node that was down or paused stay cut after its return.
  duration link_delay{};
};

/// The work and the faults of the plain actors (actor_trial.hpp). They are apart from the other
/// work and faults, because they excuse nothing: only the callers of a failed actor may notice.
struct actor_plan {
  int calls = 0;
  std::vector<Chore::Act> acts;
  bool has_long_timeouts = false;
  bool has_outside_calls = false;    ///< True if some chores come from clients outside the cluster.
  bool has_porters = false;          ///< True if some chores pass an ordinary CAF actor.
  bool has_coroutine_steps = false;  ///< True if start() and stop() take several steps.
  int bursts = 0;         ///< How often a clerk starts bursts of calls (call_bursts.hpp).
  int connections = 0;    ///< The number of TCP clients (connection_trial.hpp).
  int crashes = 0;        ///< The number of faults of the kind `crash_actor`.
  int broken_starts = 0;  ///< The number of periods in which start() throws.
  names drills;
  int exports = 0;            ///< The number of ordered sends (export_trial.hpp).
  bool parks_export = false;  ///< True if one of them finally crashes a node.
  int monitors = 0;           ///< See monitor_trial.hpp.
};

struct scenario {
  std::uint64_t seed = 0;
  cluster_file file;
  /// The `[[node]]` tables that only the node's own file has, in place of those in `file`.
  std::map<std::string, cluster_file::table> own_tables;
  /// Shrinks Raft's windows, which have no key, so that a short run fills them.
  bool has_tight_limits = false;
  /// Leaves one node, or all, room for about thirty idempotency keys while the load lasts.
  bool fills_keys = false;
  /// Lets the keys of Raft groups expire after a second, which is sooner than any setting allows.
  bool expires_keys = false;
  /// Leaves the logs of each node memory for about one unwritten batch while the load lasts.
  bool has_scarce_log_memory = false;
  /// True if faults and commands do not wait until the new cluster is healthy.
  bool starts_early = false;
  /// True if each node's clock advances with each reading, as a real clock does.
  bool has_restless_clocks = false;
  /// The usual delay of a frame, and the slowdown of each node's disk. Both widen the windows for a
  /// fault.
  duration distance{};
  std::map<std::string, double> disk_slowdowns;
  /// A fault that slows one leader before the storm, until that leader has given way.
  std::optional<fault_kind> slow_leader;
  /// True if an effect is overloaded before the storm (effect_turns.hpp).
  bool overloads_effect = false;
  /// True if the holder of the virtual address has no link to the clients during the storm.
  bool unplugs_holder = false;
  fault_trigger trigger = fault_trigger::time;

  names work;    ///< See workload::kinds().
  names habits;  ///< See workload::habits().
  /// The time in which load, faults and commands occur together.
  duration length{};
  int requests = 0;
  /// The time that the handlers take, as a multiple of the time that all nodes have.
  double load = 0;
  int burst = 1;  ///< The number of requests that arrive at once.

  actor_plan actors;

  std::vector<fault> faults;
  std::optional<long_absence> absence;
  /// True if only a majority is healed at first. Has no effect without faults.
  bool heals_majority_first = false;
  std::vector<planned_command> commands;
  /// True if each backup freezes the cluster for a moment, and so holds one state of all services.
  bool backups_freeze = false;
  /// By service: how many times as many partitions the cluster has into which a backup is restored.
  std::map<std::string, std::uint32_t> restore_factors;
  /// True if all hosts but one finally restart with `--stop-wait` (majority.hpp).
  bool waits_to_stop = false;
  /// True if each fault `kill` comes with a request that crashes its node.
  bool poisons_storm = false;
  /// True if the operator finally rolls out a bad file, and takes it back (rollback_drill.hpp).
  bool regrets_rollout = false;
  /// Set if a further cluster finally builds up a backlog of sends.
  std::optional<backlog_plan> backlog;
  std::optional<large_data_plan> large_data;      ///< Set for a further cluster with large data.
  std::optional<partitioning_plan> partitioning;  ///< Likewise, with another partition_by().
  // The final drills of crash_drills.hpp.
  bool adds_singleton = false;
  bool repeats_poison = false;
  bool deploys_bug = false;
  bool deploys_shared_bug = false;
  bool shuts_disk_down = false;
  /// True if copies of some directories finally start at other addresses (volume_drills.hpp).
  bool starts_copies = false;
  /// A service with several writers that is in use while a majority finally boots without volumes.
  std::string unmounted_service;

  bool has_habit(std::string_view name) const { return std::ranges::count(habits, name) > 0; }
};

scenario draw_scenario(choices& draw);
std::string to_string(const scenario& plan);

}  // namespace understudy::swarm
