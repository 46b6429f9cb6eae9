#pragma once
/// Describes the nodes and the moves of a cluster for `nodes list` and the dashboard. The module
/// performs no I/O.

#include "actors/admin/status/cluster_health.hpp"
#include "runtime/node/controller_client.hpp"

#include "actors/admin/status/cluster_status.capnp.h"

namespace understudy {

/// The facts that only the controller knows.
struct controller_report {
  std::vector<move_report> moves = {};
  std::map<node_id, std::uint64_t> absent_ms = {};  ///< How long each absent node has been away.
  std::string pause_reason = {};

  /// Copies a bounded part of the reply to the command `describe`.
  static controller_report read(message::ClusterCommandReply::Reader reply);
};

/// Writes all fields of `out` except `cluster` and `node`. `controller` is null if the controller
/// has not replied. Lists at most 1,000 moves.
void write_node_list(message::NodeList::Builder out, const cluster_view& view,
                     const cluster_health& health, const controller_report* controller);

}  // namespace understudy
