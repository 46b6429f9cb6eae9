#include "runtime/core/config/patterns.hpp"

#include <understudy/options.hpp>

#include <algorithm>
#include <array>

namespace understudy {

namespace {

using rejected_key = pattern_traits::rejected_key;

constexpr std::string_view needs_leader_follower =
    "needs replication = \"leader-follower\"; remove this key";

constexpr std::string_view needs_multi_writer =
    "conflicts arise only with replication = \"leader-leader\" or \"leaderless\"; remove this key";

constexpr std::string_view leaders_store_everything =
    "does not apply to replication = \"leader-leader\", where every node stores all partitions; "
    "remove this key";

constexpr std::string_view coordinator_needs_leaderless =
    "needs replication = \"leaderless\"; remove this key";

constexpr rejected_key leader_follower_rejects[]{
    {"coordinator", "", coordinator_needs_leaderless},
    {"conflicts", "", needs_multi_writer},
    {"reads", "local",
     "with replication = \"leader-follower\" each request selects its own read policy; remove this "
     "key"}};

constexpr std::string_view only_local_reads =
    "replication = \"leader-leader\" supports only \"local\" reads, because another leader may "
    "have a newer write that is not replicated yet; use \"leader-follower\", or remove this key";

constexpr rejected_key leader_leader_rejects[]{
    {"replicas", "", leaders_store_everything},
    {"coordinator", "", coordinator_needs_leaderless},
    {"reads", "linearizable", only_local_reads},
    {"reads", "quorum", only_local_reads},
    {"in_sync_lag_ms", "", "\"all\" waits for every reachable leader; remove this key"},
    {"read_lease", "", needs_leader_follower},
    {"clock_drift_ppm", "", needs_leader_follower},
    {"witnesses", "", "replication = \"leader-leader\" has no elections; remove this key"},
    {"state", "rocksdb",
     "\"rocksdb\" is not available with replication = \"leader-leader\"; use \"memory\""}};

constexpr rejected_key leaderless_rejects[]{
    {"in_sync_lag_ms", "", "\"all\" waits for every replica; remove this key"},
    {"read_lease", "", needs_leader_follower},
    {"clock_drift_ppm", "", needs_leader_follower},
    {"witnesses", "", "replication = \"leaderless\" has no elections; remove this key"},
    {"state", "rocksdb",
     "\"rocksdb\" is not available with replication = \"leaderless\"; use \"memory\""}};

constexpr pattern_labels leader_follower_labels{"follower", "leads", ""};

constexpr pattern_labels leader_leader_labels{
    "leader", "leads", "is led by every node: there is no single leader to select"};

constexpr pattern_labels leaderless_labels{
    "replica", "serves",
    "is leaderless: every replica accepts requests, and there is no leader to select"};

constexpr std::array<pattern_traits, 3> patterns{{
    {.pattern = replication_pattern::leader_follower,
     .name = "leader-follower",
     .acknowledge = acknowledgement::quorum,
     .rejected_keys = leader_follower_rejects,
     .directory_suffix = "",
     .labels = leader_follower_labels,
     .moves = move_protocol::consensus,
     .has_total_order = true},
    {.pattern = replication_pattern::leader_leader,
     .name = "leader-leader",
     .acknowledge = acknowledgement::async,
     .rejected_keys = leader_leader_rejects,
     .directory_suffix = "/leaders",
     .labels = leader_leader_labels,
     .moves = move_protocol::merge,
     .has_independent_replicas = true},
    {.pattern = replication_pattern::leaderless,
     .name = "leaderless",
     .acknowledge = acknowledgement::quorum,
     .rejected_keys = leaderless_rejects,
     .directory_suffix = "/replicas",
     .labels = leaderless_labels,
     .moves = move_protocol::merge,
     .has_coordinator = true,
     .has_read_policy = true},
}};

}  // namespace

std::span<const pattern_traits> all_patterns() {
  return patterns;
}

const pattern_traits& traits_of(replication_pattern pattern) {
  return *std::ranges::find(patterns, pattern, &pattern_traits::pattern);
}

status check_options_supported(replication_pattern pattern, const submit_options& options) {
  using level = read_policy::kind;
  const auto needs = [pattern](std::string option, std::string_view patterns) {
    return failure{errc::invalid_input, option.append(" needs replication = ").append(patterns) +
                                            ", but the service is " +
                                            std::string{traits_of(pattern).name}};
  };
  const auto& reads = options.reads;
  if (reads.mode == level::all && !has_coordinator(pattern))
    return needs("reads: all", "\"leaderless\"");
  if (reads.mode == level::quorum && has_independent_replicas(pattern))
    return needs("reads: quorum", "\"leader-follower\" or \"leaderless\"");
  if (has_total_order(pattern)) {
    if (reads.min_vector.empty()) return done{};
    return needs("after: a session token", "\"leader-leader\" or \"leaderless\"");
  }
  if (reads.mode == level::linearizable) return needs("reads: linearizable", "\"leader-follower\"");
  if (options.if_match != 0) return needs("If-Match: a precondition", "\"leader-follower\"");
  return done{};
}

}  // namespace understudy
