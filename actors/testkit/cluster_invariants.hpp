#pragma once
/// What must hold among the replicas of a group after every event, and who leads.
///
/// One leader per epoch; epoch and commit of a running replica never go back, nor does the group's
/// time from one committed entry to the next; an entry that one replica has committed is the same
/// wherever it is committed (Raft's election safety and state
/// machine safety, Ongaro's thesis 3.6.3). A replica that starts again may have forgotten how far
/// it had committed, not what. What a majority had is lost when so many lost power at once that
/// their leader was elected by all (elected_after_loss): then only what some replica of the run
/// still has committed must stay. Memory: eight bytes for every committed entry of the run.
///
/// Where every replica takes writes: those that have applied the same entries hold the same
/// records, whenever and in whatever order they did.

#include "runtime/node/inspection.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

struct leadership {
  understudy::epoch epoch;
  std::string node;
};

class cluster_invariants {
 public:
  explicit cluster_invariants(duration stale_leader_max) : stale_leader_max_(stale_leader_max) {}

  /// A replica of `node`, started for the `start`-th time, after an event. What is wrong, or
  /// nullopt. `at`: the time since the run began.
  std::optional<std::string> check_replica(const std::string& node, std::uint64_t start_count,
                                           const inspectable& replica, duration time);

  /// The leader of the newest epoch so far; nullopt before the first.
  std::optional<leadership> latest_leadership(std::string_view service) const;
  /// How many entries at least one replica has committed.
  log_index commit_index(std::string_view service) const;
  /// Who may vote as each replica saw it last, also of nodes that are down.
  std::vector<std::vector<node_id>> last_known_voters(std::string_view service) const;

 private:
  struct replica_state {
    std::string node;
    std::uint64_t start_count = 0;
    time_point opened_at{};
    understudy::epoch epoch;
    log_index commit;
    std::int64_t last_entry_ms =
        0;  ///< by the group's time, of the newest entry that was looked at
    duration checked_at{0};
    duration stale_leader_time{0};  ///< how long it leads on while a newer leader exists
    std::vector<node_id> voters = {};
    std::uint64_t entries = 0;  ///< where all write: what it had applied when it was checked
  };
  // After every event: few services, few nodes, found faster in a row than in a tree.
  struct group_state {
    std::string service;
    std::map<understudy::epoch, std::string> leaders;
    std::vector<std::uint64_t> entry_digests;  ///< of entry 1, 2, ...; 0: committed, not seen
    std::vector<replica_state> replicas;
    std::map<std::uint64_t, std::uint64_t>
        state_digests;  ///< where all write: by the set of entries
  };

  group_state& group_of(std::string_view service);
  const group_state* find(std::string_view service) const;
  static replica_state& replica_at(group_state& group, const std::string& node);
  static void discard_lost_entries(group_state& group);
  static std::optional<std::string> check_leader(group_state& group, const std::string& node,
                                                 const replica_view& view);
  std::optional<std::string> check_stale_leader(const group_state& group, replica_state& previous,
                                                const replica_view& view, duration time) const;
  static std::optional<std::string> check_convergence(group_state& group, replica_state& previous,
                                                      const replica_view& view,
                                                      const inspectable& replica);
  static std::optional<std::string> check_entries(group_state& group, replica_state& previous,
                                                  const inspectable& replica, log_index commit);

  duration stale_leader_max_;
  std::vector<group_state> groups_;
};

}  // namespace understudy
