#include "runtime/core/config/patterns.hpp"

#include <understudy/options.hpp>

#include <algorithm>
#include <array>

namespace understudy {

namespace {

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
     .directory_suffix = "",
     .labels = leader_follower_labels,
     .moves = move_protocol::consensus,
     .has_total_order = true},
    {.pattern = replication_pattern::leader_leader,
     .name = "leader-leader",
     .acknowledge = acknowledgement::async,
     .directory_suffix = "/leaders",
     .labels = leader_leader_labels,
     .moves = move_protocol::merge,
     .has_independent_replicas = true},
    {.pattern = replication_pattern::leaderless,
     .name = "leaderless",
     .acknowledge = acknowledgement::quorum,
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
