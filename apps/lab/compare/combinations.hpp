#pragma once
/// The combinations of failover and replication that are compared. A new pattern is one entry in
/// combinations.cpp.

#include <understudy/config.hpp>

#include <string>
#include <vector>

namespace understudy::compare {

/// One of the two things to choose, and what it means to people who do not know the word.
struct labeled_choice {
  std::string name;
  std::string description;
};

struct combination {
  labeled_choice replication_label;  ///< "leader-follower quorum"
  labeled_choice failover_label;     ///< "active-passive"
  failover_pattern failover;
  replication_pattern replication;
  acknowledgement acknowledge;
  bool clients_coordinate = false;  ///< coordinator = "client"

  std::string name() const { return replication_label.name + ", " + failover_label.name; }
  bool is_stateful() const { return replication != replication_pattern::none; }
  /// Clients reach only the node that holds the service's address.
  bool uses_vip() const { return failover == failover_pattern::active_passive; }
};

const std::vector<combination>& combinations();

}  // namespace understudy::compare
