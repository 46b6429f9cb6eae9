#include "actors/compare/combinations.hpp"

#include <algorithm>
#include <array>

namespace us::compare {

namespace {

/// A way to keep records: with when a write is answered.
struct replicated {
  const char* name;
  const char* what;
  replication_pattern replication;
  acknowledgement acknowledge;
  bool clients_coordinate = false;
};

constexpr std::array<replicated, 8> replications{{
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

struct reached {
  const char* name;
  const char* what;
  failover_pattern failover;
};

constexpr reached any_node{"active-active", "clients ask any node",
                           failover_pattern::active_active};
constexpr reached one_address{"active-passive",
                              "clients ask one address, which moves when its node fails",
                              failover_pattern::active_passive};

/// As the configuration has it. Who asks one address reaches the owner that executes: its client
/// library is there already.
bool allowed(const replicated& how, const reached& way) {
  const auto& unsupported = traits_of(how.replication).rejected_keys;
  return !(how.clients_coordinate && way.failover == failover_pattern::active_passive) &&
         std::ranges::none_of(unsupported, [&](const auto& each) {
           return each.key == "failover" && each.value == way.name;
         });
}

std::vector<combination> all_combinations() {
  std::vector<combination> found;
  for (const auto& way : {any_node, one_address})
    for (const auto& each : replications)
      if (allowed(each, way))
        found.push_back({{each.name, each.what},
                         {way.name, way.what},
                         way.failover,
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

}  // namespace us::compare
