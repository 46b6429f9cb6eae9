#pragma once
/// The table of replication patterns, the ways in which a service can be replicated. For each
/// pattern, the table holds the traits, the name of the data directory and the terms
/// for command output. actors/cluster/partitions/replica_factory.cpp starts the replicas.

#include <understudy/error.hpp>

#include "runtime/core/calls/acknowledgement.hpp"

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

namespace understudy {

struct submit_options;

/// How a service's records are replicated (the key `replication`).
enum class replication_pattern : unsigned char {
  leader_follower,  ///< Raft: one leader per partition executes writes and replicates its log.
  leader_leader,    ///< Multi-leader: every node executes writes, and concurrent writes are merged.
  leaderless        ///< Dynamo-style: reads and writes use quorums of a partition's replicas.
};

/// The protocol by which a group changes its nodes (move_steps.hpp). The cluster view stores this
/// number, and not the pattern, because several patterns can share a protocol.
enum class move_protocol : std::uint8_t {
  consensus,  ///< The change is an entry of the group's totally ordered log.
  merge,      ///< The new replica copies the records, and then merges with the old replicas.
  lease,      ///< The new node takes over the promises of the nodes that grant a lease.
};

/// The pattern-specific terms for replicas in status output, events and error messages.
struct pattern_labels {
  /// The role name that status output shows for a replica that does not execute client requests.
  std::string_view follower_role;
  /// The verb for a replica that executes requests, as in "a leads".
  std::string_view leader_verb;
  /// The error text, printed after the service name, that explains why the `lead` command
  /// (leadership transfer) does not apply to this replication pattern. Empty if the pattern
  /// supports the command.
  std::string_view lead_unsupported;
};

/// The properties of one replication pattern. Code outside actors/replication/ asks for one of
/// these traits and never for a pattern, so that a new pattern only has to fill in its row.
struct pattern_traits {
  /// The replication pattern whose properties this struct holds.
  replication_pattern pattern;
  /// The value of the key `replication` that selects the pattern.
  std::string_view name;
  /// The default for how many replicas must have a write before the client gets a reply.
  acknowledgement acknowledge;
  /// The suffix that is appended to the service name to form the service's directory. Each pattern
  /// has a different suffix, so no pattern opens the files of another pattern.
  std::string_view directory_suffix;
  /// The words that status output, events and error messages use for the replicas of this
  /// replication pattern.
  pattern_labels labels;
  /// The protocol by which a replica moves to another node.
  move_protocol moves;
  /// One leader puts all requests of a partition into one order. Otherwise several replicas execute
  /// writes, and concurrent writes are merged.
  bool has_total_order = false;
  /// Each request passes a coordinator, which waits for a read quorum or a write quorum.
  bool has_coordinator = false;
  /// Each replica serves from its own records alone, so no quorum depends on a replica's disk.
  bool has_independent_replicas = false;
  /// True if the configuration key `reads` selects the service's default read consistency. If
  /// false, the replication pattern has only one read behavior, and `reads` may name only that
  /// behavior.
  bool has_read_policy = false;

  /// Returns the directory of `service` under this pattern, relative to the node's data directory.
  std::string directory(const std::string& service) const {
    return service + std::string{directory_suffix};
  }
};

/// Returns the properties of all replication patterns.
std::span<const pattern_traits> all_patterns();
/// Returns the properties of `pattern`.
const pattern_traits& traits_of(replication_pattern pattern);

/// Returns pattern_traits::has_total_order of `pattern`.
inline bool has_total_order(replication_pattern pattern) {
  return traits_of(pattern).has_total_order;
}
/// Returns true if several replicas of a partition execute writes, which are merged.
inline bool has_several_writers(replication_pattern pattern) {
  return !has_total_order(pattern);
}
/// Returns pattern_traits::has_coordinator of `pattern`.
inline bool has_coordinator(replication_pattern pattern) {
  return traits_of(pattern).has_coordinator;
}
/// Returns pattern_traits::has_independent_replicas of `pattern`.
inline bool has_independent_replicas(replication_pattern pattern) {
  return traits_of(pattern).has_independent_replicas;
}

/// Checks that `pattern` can keep what `options` ask for. The error's text starts with the name of
/// the option, and says what to use instead.
status check_options_supported(replication_pattern pattern, const submit_options& options);

/// Whether a node should store replicas.
enum class node_membership : std::uint8_t {
  active,    ///< The node takes its share of the replicas.
  draining,  ///< The node's replicas move to other nodes. The node stays in the cluster.
  leaving,   ///< Like `draining`, and the node is removed once no partition depends on it.
};

}  // namespace understudy
