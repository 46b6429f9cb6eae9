#pragma once
/// The combinations of failover and replication patterns that `lab compare` evaluates. Each
/// combination is one row of the result table. To add a pattern, add an entry in combinations.cpp.

#include <understudy/config.hpp>
#include <understudy/lab.hpp>

#include <optional>
#include <string>
#include <vector>

namespace understudy::compare {

/// One service configuration under comparison: a failover pattern with a replication pattern.
struct combination {
  /// The label of the replication settings, such as "leader-follower quorum".
  labeled_choice replication_label;
  labeled_choice failover_label;  ///< The label of the failover pattern, such as "active-passive".
  /// The value of the configuration key `failover`.
  failover_pattern failover;
  /// The value of the configuration key `replication`, or nullopt for a stateless actor.
  std::optional<replication_pattern> replication;
  /// The value of the configuration key `acknowledge`.
  acknowledgement acknowledge;
  /// True if the clients, not the nodes, coordinate each request across the replicas (`coordinator
  /// = "client"`).
  bool clients_coordinate = false;

  /// Returns the name of the table row, such as "leader-follower quorum, active-passive".
  std::string name() const { return replication_label.name + ", " + failover_label.name; }
  /// Returns true if the service stores records.
  bool is_stateful() const { return replication.has_value(); }
  /// Returns true if clients reach the service only through a virtual IP address (VIP).
  bool uses_vip() const { return failover == failover_pattern::active_passive; }
};

/// Returns all combinations that the configuration supports, in the order of the table rows.
const std::vector<combination>& combinations();

}  // namespace understudy::compare
