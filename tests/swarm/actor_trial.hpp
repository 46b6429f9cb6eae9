#pragma once
/// Calls and crashes the plain actors of one run, and checks what they and their callers see.
///
/// Some promises hold under every fault: only an idempotent call runs twice, nothing of an ended
/// object runs, a bystander keeps running, and a singleton moves only for a reason. The others are
/// about time, such as "as soon as the instance is gone". They are checked while the cluster is
/// *calm*: in a storm without faults, commands and load, and in the drills after each storm.
///
/// The checks throw std::runtime_error. All functions do nothing if the program has no such actors.

#include "tests/swarm/connection_trial.hpp"
#include "tests/swarm/deployment.hpp"

namespace understudy::swarm {

class actor_trial {
 public:
  actor_trial(deployment& cluster, const scenario& plan);
  ~actor_trial();

  /// Schedules the plan's calls, crashes and failing starts, from now on.
  void start_storm(bool is_calm);
  /// Checks the calls of the storm, and then runs the plan's drills. Requires a healthy cluster.
  /// `limit` bounds the waits for which the docs give no time.
  /// Returns true if a drill has run.
  bool finish(duration limit);

 private:
  struct sent_chore {
    std::string actor;
    Chore::Act act;
    duration sent_at{};
    duration deadline{};
    bool is_calm = false;
    call_result<Total> result;
    std::optional<duration> ended_at = {};
    duration left_at = deadline;  ///< The time from which no work may start for the call.
  };
  /// The sender of a chore, if that is a client outside the cluster.
  struct outsider {
    std::string user;
    bool disconnects = false;
    bool is_slow = false;
  };
  /// The last time at which a node's event loop could not run.
  struct disturbance {
    duration until{};
    duration paused_until{};  ///< The end of the last pause that a heartbeat can reveal.
    std::optional<duration> paused_since;
  };

  // Work and faults
  void schedule_work(duration length, int calls);
  void send_random_chore();
  void send_chore_to_any_instance();
  /// Calls the worker on `host`, or the chief if `host` is empty. Returns the id of the chore.
  /// The hosts "any" and "any deputy" select any instance of the worker and of the deputy.
  /// The chore passes the porter on the node `via`, if that is set.
  std::uint64_t send(const std::string& from, const std::string& host, Chore::Act act,
                     duration length, duration timeout, const std::optional<outsider>& outside = {},
                     const std::string& via = {});
  void break_start(const std::string& actor, const names& hosts, duration length);
  // Checks under all faults
  void track_disturbances();
  void check_start(std::size_t index);
  std::string find_late_replacement(const actor_life& last, const actor_life& next);
  std::string find_needless_move(std::size_t last, const actor_life& next);
  int count_recent_failures(const std::string& node, std::size_t before, duration since) const;
  bool has_given_way(const std::string& node, std::size_t end, duration lifetime_max) const;
  void check_chores();
  std::string find_wrong_outcome(std::uint64_t id, const sent_chore& sent) const;
  std::string find_false_rejection(std::uint64_t id, const sent_chore& sent) const;
  std::string find_wrong_repetition(std::uint64_t id, const sent_chore& sent) const;
  std::string find_untimely_outcome(std::uint64_t id, const sent_chore& sent) const;
  // Drills
  void settle(duration limit);
  std::string find_unsettled_actor();
  std::string find_misplaced_chief();
  void drill_crash_loop(const std::string& actor, bool is_everywhere);
  void drill_busy_jobs(const std::string& host);
  void drill_flood(const std::string& host);
  void drill_lost_node(const std::string& actor, duration limit);

  /// Returns the running object of `actor` on `host`, or on any node if `host` is empty, or null.
  const actor_life* running(const std::string& actor, const std::string& host = {}) const;
  bool has_framework_restarts(const std::string& node) const;
  /// Returns how long a calm cluster may take to pass on news.
  duration slack() const;
  simulation& world() const { return cluster_.world(); }

  deployment& cluster_;
  const actor_plan& plan_;
  duration storm_length_;
  actor_ledger& ledger_;
  sim::random_stream random_;
  sim::random_stream burst_random_;
  sim::random_stream spread_random_;
  connection_trial connections_;
  /// Shared with the callbacks of calls, which the end of the cluster may still complete.
  std::shared_ptr<std::deque<sent_chore>> sent_ = std::make_shared<std::deque<sent_chore>>();
  std::map<std::string, disturbance> disturbances_;
  bool is_calm_ = false;
  duration relayed_until_{};  ///< A porter's call can outlast the call to the porter.
};

}  // namespace understudy::swarm
