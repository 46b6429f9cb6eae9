#include "actors/testkit/lab/combinations.hpp"

#include <algorithm>
#include <array>

namespace understudy::compare {

namespace {

/// A replication pattern together with an acknowledgement mode.
struct replication_option {
  const char* name;
  const char* description;
  std::optional<replication_pattern> replication;
  acknowledgement acknowledge;
  bool clients_coordinate = false;
};

constexpr std::array<replication_option, 8> replication_options{{
    {"stateless", "an actor on each node, which stores no records", std::nullopt,
     acknowledgement::quorum},
    {"leader-follower async", "a write is acknowledged once the leader has stored it",
     replication_pattern::leader_follower, acknowledgement::async},
    {"leader-follower quorum", "a write is acknowledged once a majority has stored it",
     replication_pattern::leader_follower, acknowledgement::quorum},
    {"leader-follower all", "a write is acknowledged once all in-sync replicas have stored it",
     replication_pattern::leader_follower, acknowledgement::all},
    {"leader-leader", "every node acknowledges writes locally and replicates them asynchronously",
     replication_pattern::leader_leader, acknowledgement::async},
    // Without a `reads` setting, `acknowledge = "async"` selects local reads.
    {"leaderless R=W=1", "local reads, and a write is acknowledged once one replica has stored it",
     replication_pattern::leaderless, acknowledgement::async},
    {"leaderless quorum",
     "quorum reads and writes: a write is acknowledged once a majority has stored it",
     replication_pattern::leaderless, acknowledgement::quorum},
    {"leaderless by clients", "quorum reads and writes, coordinated by the client library",
     replication_pattern::leaderless, acknowledgement::quorum, true},
}};

struct failover_option {
  const char* name;
  const char* description;
  failover_pattern failover;
};

constexpr failover_option active_active_option{"active-active", "clients connect to any node",
                                               failover_pattern::active_active};
constexpr failover_option active_passive_option{
    "active-passive", "clients connect to a virtual IP address, which moves when its node fails",
    failover_pattern::active_passive};

/// Returns true if the configuration accepts this pair of patterns. Client coordination with
/// active-passive failover is also excluded: all requests arrive at the replica that holds the
/// virtual IP address, and the client library already runs on that node.
bool is_supported(const replication_option& replication, const failover_option& failover) {
  // A virtual IP address follows a replica, and an actor has none.
  if (!replication.replication) return failover.failover == failover_pattern::active_active;

  const bool is_active_passive = failover.failover == failover_pattern::active_passive;
  return !(replication.clients_coordinate && is_active_passive);
}

std::vector<combination> all_combinations() {
  std::vector<combination> found;
  for (const auto& failover : {active_active_option, active_passive_option})
    for (const auto& each : replication_options)
      if (is_supported(each, failover))
        found.push_back({{each.name, each.description},
                         {failover.name, failover.description},
                         failover.failover,
                         each.replication,
                         each.acknowledge,
                         each.clients_coordinate});
  return found;
}

}  // namespace

const std::vector<combination>& combinations() {
  // The list is never destroyed, so references to it stay valid while the process exits.
  static const auto& all = *new auto(all_combinations());
  return all;
}

}  // namespace understudy::compare
