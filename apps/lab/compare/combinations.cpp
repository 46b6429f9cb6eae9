#include "apps/lab/compare/combinations.hpp"

#include <algorithm>
#include <array>

namespace understudy::compare {

namespace {

/// A way to keep records: with when a write is answered.
struct replication_option {
  const char* name;
  const char* description;
  replication_pattern replication;
  acknowledgement acknowledge;
  bool clients_coordinate = false;
};

constexpr std::array<replication_option, 8> replication_options{{
    {"stateless", "nothing is kept", replication_pattern::none, acknowledgement::quorum},
    {"leader-follower async", "a write is answered once the leader's own disk has it",
     replication_pattern::leader_follower, acknowledgement::async},
    {"leader-follower quorum", "a write is answered once a majority's disks have it",
     replication_pattern::leader_follower, acknowledgement::quorum},
    {"leader-follower all", "a write is answered once the disks of all replicas in sync have it",
     replication_pattern::leader_follower, acknowledgement::all},
    {"leader-leader", "every node answers writes once its own disk has them, and tells the others",
     replication_pattern::leader_leader, acknowledgement::async},
    {"leaderless async",
     "any owner executes with what a majority has; its own disk has to have a write",
     replication_pattern::leaderless, acknowledgement::async},
    {"leaderless quorum",
     "any owner executes with what a majority has, whose disks have to have a write",
     replication_pattern::leaderless, acknowledgement::quorum},
    {"leaderless by clients",
     "the same, but the client library sends a write to all owners itself and counts their disks",
     replication_pattern::leaderless, acknowledgement::quorum, true},
}};

struct failover_option {
  const char* name;
  const char* description;
  failover_pattern failover;
};

constexpr failover_option active_active_option{"active-active", "clients ask any node",
                                               failover_pattern::active_active};
constexpr failover_option active_passive_option{
    "active-passive", "clients ask one address, which moves when its node fails",
    failover_pattern::active_passive};

/// As the configuration has it. Who asks one address reaches the owner that executes: its client
/// library is there already.
bool is_supported(const replication_option& replication, const failover_option& failover) {
  const auto& unsupported = traits_of(replication.replication).rejected_keys;
  return !(replication.clients_coordinate &&
           failover.failover == failover_pattern::active_passive) &&
         std::ranges::none_of(unsupported, [&](const auto& each) {
           return each.key == "failover" && each.value == failover.name;
         });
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
  static const auto all = all_combinations();
  return all;
}

}  // namespace understudy::compare
