#pragma once
/// The proxy: the actor that represents a leader-follower partition on a node without a replica,
/// and a partition of any pattern that waits for the cluster view. The proxy registers under
/// replica_key(), so clients need not know whether their node stores the partition.
///
/// The proxy forwards the frames of local clients (leader_tracker.hpp), and never the frames of
/// other nodes. Another node receives "not here": the outcome `redirected` for the client, and
/// LeaderChanged for the client's proxy. The client then repeats the same request ids, because the
/// answer does not prove that an earlier attempt was not executed.
///
/// Receives: SubmitBatch, OpenSession, WatchLeader, StatusRequest, TransferRequest,
/// LeaderChanged, view_changed and export_snapshot.

#include <understudy/config.hpp>

#include "runtime/core/records/partition.hpp"
#include "runtime/node/node_actor.hpp"

#include <string>

namespace understudy {

/// Spawns the proxy of `partition` of the service that `settings` describes. If `waiting_reason` is
/// not empty, the proxy forwards nothing, and reports that reason to clients and in its status.
caf::actor spawn_partition_proxy(caf::actor_system& system, const node_ptr& node,
                                 const service_config& settings, const partition_id& partition,
                                 std::string waiting_reason);

}  // namespace understudy
