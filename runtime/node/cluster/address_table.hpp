#pragma once
/// Records how fit each running node is to hold the virtual addresses of a service, so that a node
/// that cannot hold them does not lead while another node could.
///
/// Each node judges itself (actors/failover/active_passive/addresses/address_fitness.hpp), and its
/// heartbeats carry the result. Like the speed_table, this table only chooses among nodes that
/// would all be correct: the lease alone prevents two holders. Only the event loop uses the table.

#include "messages/ids.hpp"

#include <cstdint>
#include <map>
#include <string>

namespace understudy {

/// In order of preference. The values are sent in heartbeats.
enum class address_fitness : std::uint8_t {
  fit,
  recovering,  ///< The node was unfit a moment ago, for example because its link flaps.
  /// The node's last attempt to add the addresses failed, and only another attempt can show whether
  /// the cause remains.
  doubtful,
  unfit,  ///< The node cannot hold the addresses now.
};

struct address_report {
  address_fitness fitness = address_fitness::fit;
  std::string reason = {};  ///< Why the node is doubtful or unfit.
};

class address_table {
 public:
  /// The reports of one node, by service. A service for which the node is fit needs no entry.
  using node_reports = std::map<std::string, address_report>;

  /// Returns the report of `node` about `service`. A node without a report counts as fit.
  address_report of(node_id node, const std::string& service) const;
  node_reports all_of(node_id node) const;
  /// Returns true if all nodes are fit for all services.
  bool is_empty() const { return reports_.empty(); }
  void set(node_id node, const std::string& service, address_report report);
  /// Replaces all reports of `node`.
  void replace(node_id node, node_reports reports);

 private:
  std::map<node_id, node_reports> reports_;
};

}  // namespace understudy
