#pragma once
/// The simulated machines of one cluster, with the invariants that hold after every event.
///
/// A node starts as `run` starts it: from its own file, its stored view or the view of a peer, with
/// users, shared settings and the node announcer. A process that exits is restarted, as by systemd.

#include <understudy/simulated_cluster.hpp>

#include "actors/node/host/node_start.hpp"
#include "actors/testkit/cluster_invariants.hpp"
#include "actors/testkit/elastic_operator.hpp"
#include "actors/testkit/message_checker.hpp"
#include "runtime/simulation/faults/file_damage.hpp"
#include "runtime/simulation/machine/sim_vip_manager.hpp"
#include "tests/support/simulated_console.hpp"
#include "tests/swarm/application.hpp"
#include "tests/swarm/excuses.hpp"
#include "tests/swarm/journal_reader.hpp"
#include "tests/swarm/plain_actors.hpp"
#include "tests/swarm/scenario.hpp"
#include "tests/swarm/statistics.hpp"

namespace understudy::swarm {

/// Values of `retain_seconds` that the cluster accepts, but with which the program cannot start.
/// They stand for the values of a program's own table, such as the path of a database.
inline constexpr int retention_that_throws = 13;
inline constexpr int retention_that_crashes = 14;
inline constexpr int retention_that_fails_an_actor = 15;

/// Returns the content of the users file of each machine, which has one operator.
std::string first_users();

struct machine {
  /// The tables of this file also select the version of the program.
  cluster_file file;
  /// The view with which the node has joined, or null if it runs without `--join`.
  view_ptr joined = {};
  bool is_witness = false;
  bool is_lost = false;                     ///< True if the machine never starts again.
  std::string accepted_schema_change = {};  ///< The option `--accept-schema-change`.
  bool applies_settings = false;            ///< The option `--apply-settings`.
  std::string edited_users = {};            ///< The users file, unless it has first_users().

  /// docs/operate/deploy.md: with `auto_init`, an empty node that knows no other node is a new
  /// cluster.
  bool would_create_cluster() const {
    return !joined && file.nodes.size() == 1 && file.has_auto_init();
  }
};

/// The events so far after which the documentation promises less. For the events that may lose
/// writes, see excuses.hpp.
struct damage {
  std::set<fault_kind> faults;
  double drift_ppm = 0;  ///< The largest difference between the rates of two clocks.
  bool has_lost_disk = false;
  std::set<std::string> given_up;  ///< The nodes that were removed with --lose-writes.
  /// The nodes whose disks were lost before any node had stored the first view.
  std::vector<node_id> lost_before_init;
  /// The nodes whose files were damaged before the cluster existed, when any loss was survivable.
  std::set<std::string> damaged_before_init;
  /// True if the operator has emptied such a node later, when a majority depended on it.
  bool has_lost_majority = false;
  bool expires_keys = false;  ///< See scenario::expires_keys.
  /// The nodes that have had a fault of their disk, which may crash an actor.
  std::set<std::string> failing_disks;
  /// By node: the files that were damaged, and those of them that no start has read yet.
  std::map<std::string, std::vector<sim::file_damage>> files, unread_files;
  /// The nodes that will return to a disk image without any peer noticing, and when. The value is
  /// the time of the image.
  std::map<std::pair<std::string, duration>, duration> hidden_rollbacks;
  /// The time of the first forward jump of a wall clock, after which any timer may be due.
  duration clock_ahead_since = duration::max();
  /// The latest time at which a lasting fault has begun.
  duration absent_since{};
  /// True if the backup that was restored lacks messages that its cluster had lost.
  bool has_gaps_in_backup = false;
  /// True after a forced recovery, or a rollback of a disk that no peer may have noticed.
  bool has_lost_commits = false;
  bool has_hidden_rollback = false;
  /// True if such a rollback has given an epoch two leaders, after which nothing is promised.
  bool has_repeated_vote = false;
  /// True if the latest probe has found other voters in the metadata group than the view assigns.
  bool has_other_metadata_voters = false;
  /// The nodes that have lost their disk, and have not been ready since. The value is the time
  /// until which the disk may lose more.
  std::map<std::string, duration> recovering;

  /// Returns true if a Raft group may have two histories (docs/operate/recovery.md).
  bool may_have_forked() const { return has_hidden_rollback; }
};

/// The levels that a request gets if it leaves them to the service.
struct default_levels {
  acknowledgement acknowledge;
  read_policy reads;
};

class deployment {
 public:
  /// Starts all nodes of the plan's file.
  explicit deployment(const scenario& plan);
  ~deployment() { actors.world = nullptr; }

  simulation& world() { return world_; }
  simulated_console& console() { return console_; }
  /// Returns the first configuration.
  const cluster_config& config() const { return versions_.front(); }
  /// Returns the newest view of any node.
  view_ptr view() const { return views_.view(); }
  bool has_forked_view() const { return views_.has_forked(); }
  /// Returns the nodes of view().
  names members() const;
  /// Returns the members that accept connections.
  names reachable();
  simulated_client& client(const std::string& node);

  /// Adds a machine without starting it.
  sim::node& add_machine(const std::string& name, machine added);
  /// Returns true if the documented procedure for resetting a node allows `name` to lose its disk
  /// now, and records the loss, which may continue for `length`.
  bool try_lose_disk(const std::string& name, duration length = {});
  /// Damages random files of `name` if that node may lose its disk. The damage counts as unnoticed
  /// until the node's next start, which must come within `length`.
  void try_damage_file(const std::string& name, duration length, sim::random_stream& random);
  /// Like try_lose_disk(), for a node that then starts on another directory with the same command.
  bool try_swap_disk(const std::string& name);
  /// Starts `name` on an empty directory, as the operator does with a node that refuses its files.
  void reset(const std::string& name);
  /// Like reset(), but moves the files into the folder for those of an outdated directory.
  void set_files_aside(const std::string& name);
  /// Lets `length` pass at almost no cost, by pausing all nodes. To a node, that differs from an
  /// idle time only in that all its timers are due at once.
  void pass_time(duration length);
  swarm::excuses& excused() { return excuses_; }
  /// Returns the weakest levels of `service` in any process that has run since `time`.
  default_levels weakest_levels(const std::string& service, duration time) const;
  /// Returns true if `holds` is true for the settings of `service` at any start of any node.
  bool ever(const std::string& service,
            const std::function<bool(const service_config&)>& holds) const;
  /// Returns true if each group of `service` must have every write that a majority has
  /// acknowledged.
  bool keeps_commits(const std::string& service) const;
  /// Returns true if the damage so far is documented to need `recover`.
  bool may_need_recovery() const;

  /// Runs until `problem` returns an empty string, for at most `limit`. Returns its last result.
  std::string await(const std::function<std::string()>& problem, duration limit);
  /// Describes a move that has not ended, or returns an empty string.
  std::string describe_pending_moves() { return views_.describe_pending_work(); }
  /// Adds a line to the timeline.
  void note(const std::string& text);

  std::map<std::string, machine> machines;
  swarm::damage damage;
  outside_world outside;
  /// If set, each node that starts has an actor whose start() throws until this time.
  std::optional<duration> database_is_up_at;
  actor_ledger actors;
  journal_reader journals;
  statistics stats;
  vip_tracker addresses;

 private:
  /// The last start of a node, or an earlier one.
  struct process {
    std::string node;
    const cluster_config* config;
    duration replaced_at = duration::max();
  };

  caf::actor boot(caf::actor_system& system, const starting_node_ptr& node);
  cluster_config start_or_fail(const node_context& node, const cluster_config& listed,
                               node_start& start);
  result<cluster_config> configure(const node_context& node, const cluster_config& listed,
                                   node_start& start);
  view_ptr view_of_a_peer(const node_context& node);
  bool survives_loss_of(const std::string& name);
  void add_checks();
  std::optional<std::string> check_replica(sim::node& host, const inspectable& replica);
  /// Calls `f` now and then every `period`, except in pass_time().
  void repeat(duration period, const std::function<void()>& f);
  void supervise();
  bool try_spend_disk(const std::string& name, duration length);
  void record_unreadable_disk(const std::string& name);
  void record_losses_at_start(sim::node& host);
  void record_reported_gaps();
  duration sync_interval_of(const std::string& service) const;
  void check_cluster_ids();
  void check_recovered(sim::node& node);

  actor_ledger foreign_actors_;  ///< Records nothing.
  bool has_tight_limits_;
  bool has_restless_clocks_;
  std::deque<cluster_config> versions_;
  std::vector<process> processes_;
  std::map<std::string, app> applications_;           ///< By node, at its last start.
  std::map<std::string, std::uint64_t> boot_ids_;     ///< By node, at its last start.
  std::map<std::string, duration> unreadable_until_;  ///< By node: the end of its failing reads.
  duration wakes_at_{};
  duration gaps_read_until_{};
  cluster_invariants invariants_;
  /// For a service that was added again, by the version of the view that has deleted it.
  std::map<std::uint64_t, cluster_invariants> later_invariants_;
  /// By group, its deletion, epoch and Raft leader: the start count of the process that has won the
  /// epoch.
  std::map<std::tuple<std::string, std::uint64_t, epoch, std::string>, std::uint64_t>
      leader_starts_;
  message_checker messages_;
  simulation world_;
  swarm::excuses excuses_;
  elastic_operator views_;
  simulated_console console_;
  std::map<std::string, std::unique_ptr<simulated_client>> clients_;
};

}  // namespace understudy::swarm
