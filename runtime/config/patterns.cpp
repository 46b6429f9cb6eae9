#include "runtime/config/patterns.hpp"

#include <algorithm>
#include <array>

namespace us {

namespace {

using rejected_key = pattern_traits::rejected_key;

constexpr std::string_view nothing_acknowledged =
    "there is nothing to acknowledge with replication = \"none\"; leave it out";
constexpr std::string_view nothing_kept =
    "there is nothing to keep with replication = \"none\"; leave it out";
constexpr std::string_view of_one_leader = "needs replication = \"leader-follower\"; leave it out";

constexpr std::string_view of_several_writers =
    "conflicts arise only with replication = \"leader-leader\" or \"leaderless\"; leave it out";

constexpr std::string_view replicas_need_leaderless =
    "every node has all partitions; only replication = \"leaderless\" knows replicas; leave it out";

constexpr std::string_view of_coordinators =
    "only with replication = \"leaderless\" does somebody coordinate several owners; leave it out";

constexpr rejected_key by_none[]{
    {"replicas", "", nothing_kept},
    {"coordinator", "", of_coordinators},
    {"conflicts", "", of_several_writers},
    {"failover", "active-passive",
     "\"active-passive\" needs replication, as whoever executes the requests is the active; for a "
     "server without replication there is guard"},
    {"acknowledge", "", nothing_acknowledged},
    {"in_sync_lag_ms", "", nothing_acknowledged},
    {"durability", "", nothing_kept},
    {"sync_interval_ms", "", nothing_kept},
    {"state", "", nothing_kept},
    {"read_lease", "", nothing_kept},
    {"clock_drift_ppm", "", nothing_kept},
    {"partitions", "", nothing_kept},
    {"witnesses", "", nothing_kept},
    {"reads", "", nothing_kept}};

constexpr rejected_key by_leader_follower[]{
    {"replicas", "", replicas_need_leaderless},
    {"coordinator", "", of_coordinators},
    {"conflicts", "", of_several_writers},
    {"reads", "local",
     "with replication = \"leader-follower\" each request chooses its own reads; leave it out"}};

constexpr std::string_view of_newer_elsewhere =
    "only \"local\" holds with replication = \"leader-leader\": another leader may have taken a "
    "newer write that is not here yet; use \"leader-follower\" or \"leaderless\", or leave it out "
    "and read what the node that is asked has";

constexpr rejected_key by_leader_leader[]{
    {"replicas", "", replicas_need_leaderless},
    {"coordinator", "", of_coordinators},
    {"reads", "linearizable", of_newer_elsewhere},
    {"reads", "quorum", of_newer_elsewhere},
    {"in_sync_lag_ms", "", "\"all\" waits for every leader that is heard; leave it out"},
    {"read_lease", "", of_one_leader},
    {"clock_drift_ppm", "", of_one_leader},
    {"witnesses", "", "nobody votes with replication = \"leader-leader\"; leave it out"},
    {"state", "rocksdb",
     "\"rocksdb\" is not available with replication = \"leader-leader\"; use \"memory\""}};

constexpr rejected_key by_leaderless[]{
    {"in_sync_lag_ms", "", "\"all\" waits for every owner; leave it out"},
    {"clock_drift_ppm", "", of_one_leader},
    {"witnesses", "", "nobody votes with replication = \"leaderless\"; leave it out"},
    {"state", "rocksdb",
     "\"rocksdb\" is not available with replication = \"leaderless\"; use \"memory\""}};

constexpr pattern_words of_nodes{
    "active",
    "active",
    "answers",
    "answers",
    "LEADER",
    "is not replicated: every node answers, and nobody leads it",
    "is not replicated: the configuration file says which nodes run it"};

constexpr pattern_words of_followers{"leader", "follower", "leads", "follows", "LEADER", "", ""};

constexpr pattern_words of_leaders{
    "leader",
    "leader",
    "leads",
    "leads",
    "LEADER",
    "is led by every node: there is nobody to choose",
    "is on the nodes that the configuration file names: change it, and restart the nodes one after "
    "another"};

constexpr pattern_words of_owned{
    "executing",
    "owner",
    "executes",
    "stands by",
    "EXECUTES",
    "has owners and no leader: when the one that executes requests goes, the next one goes on by "
    "itself",
    "stays on the nodes that it began with: its copies do not move"};

constexpr std::array<pattern_traits, 4> patterns{{
    {replication_pattern::none, "none", acknowledgement::quorum, by_none, std::nullopt, of_nodes},
    {replication_pattern::leader_follower, "leader-follower", acknowledgement::quorum,
     by_leader_follower, "", of_followers},
    {replication_pattern::leader_leader, "leader-leader", acknowledgement::async, by_leader_leader,
     "/leaders", of_leaders},
    {replication_pattern::leaderless, "leaderless", acknowledgement::quorum, by_leaderless,
     "/owners", of_owned, true, true},
}};

}  // namespace

std::span<const pattern_traits> all_patterns() {
  return patterns;
}

const pattern_traits& traits_of(replication_pattern pattern) {
  return *std::ranges::find(patterns, pattern, &pattern_traits::pattern);
}

}  // namespace us
