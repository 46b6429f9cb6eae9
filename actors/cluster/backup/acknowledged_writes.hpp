#pragma once
/// Finds, for each partition, a position that covers all writes that clients have seen
/// acknowledged.
///
/// With leader-follower replication, a linearizable read returns such a position. With several
/// writers, the position is the union of the replicas' version vectors. A write is on W of the N
/// replicas, so the vectors of any N - W + 1 replicas cover the write. The union includes the
/// vectors of retiring replicas, which do not count among the N - W + 1.

#include "actors/cluster/backup/agent_client.hpp"

namespace understudy::backup {

struct acknowledged_writes {
  position_map positions;
  /// The first reason why a position may not cover an acknowledged write, or empty.
  std::string gap;
};

/// With `needs_all_replicas`, the positions also cover the writes that are not yet acknowledged.
acknowledged_writes locate_acknowledged_writes(agent_client& agents,
                                               const partition_set& partitions,
                                               bool needs_all_replicas = false);

/// Waits until each reachable multi-writer replica of `partitions` has applied the entries that the
/// other reachable replicas have now. Fails if too few replicas answer, or if a replica lags.
status synchronize_replicas(agent_client& agents, const partition_set& partitions,
                            bool needs_all_replicas = false);

}  // namespace understudy::backup
