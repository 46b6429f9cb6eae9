#include "runtime/config/patterns.hpp"

#include <algorithm>
#include <array>

namespace understudy {

namespace {

using rejected_key = pattern_traits::rejected_key;

constexpr std::string_view needs_replication_to_acknowledge =
    "there is nothing to acknowledge with replication = \"none\"; leave it out";
constexpr std::string_view needs_replication =
    "there is nothing to keep with replication = \"none\"; leave it out";
constexpr std::string_view needs_leader_follower =
    "needs replication = \"leader-follower\"; leave it out";

constexpr std::string_view needs_multi_writer =
    "conflicts arise only with replication = \"leader-leader\" or \"leaderless\"; leave it out";

constexpr std::string_view replicas_need_leaderless =
    "every node has all partitions; only replication = \"leaderless\" knows replicas; leave it out";

constexpr std::string_view coordinator_needs_leaderless =
    "only with replication = \"leaderless\" does somebody coordinate several owners; leave it out";

constexpr rejected_key none_rejects[]{
    {"replicas", "", needs_replication},
    {"coordinator", "", coordinator_needs_leaderless},
    {"conflicts", "", needs_multi_writer},
    {"failover", "active-passive",
     "\"active-passive\" needs replication, as whoever executes the requests is the active; for a "
     "server without replication there is guard"},
    {"acknowledge", "", needs_replication_to_acknowledge},
    {"in_sync_lag_ms", "", needs_replication_to_acknowledge},
    {"durability", "", needs_replication},
    {"sync_interval_ms", "", needs_replication},
    {"state", "", needs_replication},
    {"read_lease", "", needs_replication},
    {"clock_drift_ppm", "", needs_replication},
    {"partitions", "", needs_replication},
    {"witnesses", "", needs_replication},
    {"reads", "", needs_replication}};

constexpr rejected_key leader_follower_rejects[]{
    {"replicas", "", replicas_need_leaderless},
    {"coordinator", "", coordinator_needs_leaderless},
    {"conflicts", "", needs_multi_writer},
    {"reads", "local",
     "with replication = \"leader-follower\" each request chooses its own reads; leave it out"}};

constexpr std::string_view only_local_reads =
    "only \"local\" holds with replication = \"leader-leader\": another leader may have taken a "
    "newer write that is not here yet; use \"leader-follower\" or \"leaderless\", or leave it out "
    "and read what the node that is asked has";

constexpr rejected_key leader_leader_rejects[]{
    {"replicas", "", replicas_need_leaderless},
    {"coordinator", "", coordinator_needs_leaderless},
    {"reads", "linearizable", only_local_reads},
    {"reads", "quorum", only_local_reads},
    {"in_sync_lag_ms", "", "\"all\" waits for every leader that is heard; leave it out"},
    {"read_lease", "", needs_leader_follower},
    {"clock_drift_ppm", "", needs_leader_follower},
    {"witnesses", "", "nobody votes with replication = \"leader-leader\"; leave it out"},
    {"state", "rocksdb",
     "\"rocksdb\" is not available with replication = \"leader-leader\"; use \"memory\""}};

constexpr rejected_key leaderless_rejects[]{
    {"in_sync_lag_ms", "", "\"all\" waits for every owner; leave it out"},
    {"clock_drift_ppm", "", needs_leader_follower},
    {"witnesses", "", "nobody votes with replication = \"leaderless\"; leave it out"},
    {"state", "rocksdb",
     "\"rocksdb\" is not available with replication = \"leaderless\"; use \"memory\""}};

constexpr pattern_labels stateless_labels{
    "active",
    "active",
    "answers",
    "answers",
    "LEADER",
    "is not replicated: every node answers, and nobody leads it",
    "is not replicated: the configuration file says which nodes run it"};

constexpr pattern_labels leader_follower_labels{"leader", "follower", "leads", "follows",
                                                "LEADER", "",         ""};

constexpr pattern_labels leader_leader_labels{
    "leader",
    "leader",
    "leads",
    "leads",
    "LEADER",
    "is led by every node: there is nobody to choose",
    "is on the nodes that the configuration file names: change it, and restart the nodes one after "
    "another"};

constexpr pattern_labels leaderless_labels{
    "executing",
    "owner",
    "executes",
    "stands by",
    "EXECUTES",
    "has owners and no leader: when the one that executes requests goes, the next one goes on by "
    "itself",
    "stays on the nodes that it began with: its copies do not move"};

constexpr std::array<pattern_traits, 4> patterns{{
    {replication_pattern::none, "none", acknowledgement::quorum, none_rejects, std::nullopt,
     stateless_labels},
    {replication_pattern::leader_follower, "leader-follower", acknowledgement::quorum,
     leader_follower_rejects, "", leader_follower_labels},
    {replication_pattern::leader_leader, "leader-leader", acknowledgement::async,
     leader_leader_rejects, "/leaders", leader_leader_labels},
    {replication_pattern::leaderless, "leaderless", acknowledgement::quorum, leaderless_rejects,
     "/owners", leaderless_labels, true, true},
}};

}  // namespace

std::span<const pattern_traits> all_patterns() {
  return patterns;
}

const pattern_traits& traits_of(replication_pattern pattern) {
  return *std::ranges::find(patterns, pattern, &pattern_traits::pattern);
}

}  // namespace understudy
