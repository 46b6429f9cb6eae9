#pragma once
/// Interprets the status of replicas, and aggregates the local replicas of a partitioned service
/// into one summary.

#include "actors/admin/status/admin_actor.hpp"

#include "messages/status.capnp.h"

namespace understudy {

/// Returns true if `status` names `node` as the leader, that is, as the node that executes client
/// requests. Unlike the role name, the `leader` field has this meaning in every replication
/// pattern.
bool is_led_by(message::ServiceStatus::Reader status, const std::string& node);

/// Returns true if the node of `snapshot` has a current, joining or retiring replica of a
/// partition.
bool stores_partition(const node_snapshot& snapshot, const std::string& service,
                      std::uint32_t partition);

/// Fills `out` with the aggregated status of the service's replicas on `node`. A stored partition
/// that is missing from `snapshot` counts as leaderless and adds nothing to the totals. If
/// `per_partition` is true, also lists the status of each replica and proxy.
void fill_partitioned(message::ServiceStatus::Builder out, const reported_service& service,
                      const node_snapshot& snapshot, const std::string& node, bool per_partition);

/// Initializes the status fields `leader`, `replicas` and `members` if they are unset. The JSON
/// encoder omits unset fields, and scripts rely on these three keys.
void fill_defaults(message::ServiceStatus::Builder out);

}  // namespace understudy
