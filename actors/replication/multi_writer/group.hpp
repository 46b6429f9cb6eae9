#pragma once
/// The configuration of one multi-writer partition: its replicas, limits and acknowledgement
/// settings. Each actor owns a copy, and replaces the assignment when the cluster view changes.

#include <understudy/commit_hook.hpp>
#include <understudy/service.hpp>

#include "actors/replication/multi_writer/crdt/merge_plan.hpp"
#include "actors/replication/multi_writer/crdt/record_cache.hpp"
#include "actors/replication/replica/replica_limits.hpp"
#include "actors/replication/replica/reporting.hpp"
#include "actors/replication/replica/snapshots/transfer_budget.hpp"
#include "messages/ids.hpp"
#include "runtime/core/calls/acknowledgement.hpp"
#include "runtime/core/config/patterns.hpp"
#include "runtime/node/cluster/cluster_view.hpp"
#include "runtime/node/telemetry/metrics.hpp"
#include "runtime/storage/log/change_log.hpp"

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace understudy::multi_writer {

/// Returns the number of replicas, out of `replicas`, that must store a write at `level`.
inline std::size_t required_acks(acknowledgement level, std::size_t replicas) {
  if (level == acknowledgement::async) return 1;
  if (level == acknowledgement::quorum) return replicas / 2 + 1;
  return replicas;
}

struct group {
  understudy::service service;
  partition_id partition = {};
  replica_limits limits = {};
  /// The nodes of the partition. The replicas are in the order of preference for background work.
  understudy::assignment assignment = {};
  pattern_labels words = {};
  message::Role serving_role = message::Role::LEADER;    ///< The role of a serving replica.
  acknowledgement acknowledge = acknowledgement::async;  ///< The default for requests.
  bool client_coordinates = false;  ///< True if clients count the acknowledgements of writes.
  crdt::merge_plans plans = {};     ///< The merge rules of the service's records.
  bool existing = false;            ///< If true, the partition never starts without data.
  std::string directory;            ///< The directory of the log, on the node's disk.
  commit_hook on_commit = {};
  std::shared_ptr<transfer_budget> move_budget = {};  ///< Null if moves have no limit.
  /// The cache of the node. Only the event loop may use it.
  std::shared_ptr<crdt::record_cache> record_cache = std::make_shared<crdt::record_cache>();
  /// True if a replica that has lost entries catches up before it counts again. Otherwise its peers
  /// must not distrust it, because nothing would end their distrust.
  bool recovers_from_rollbacks = false;

  std::string losses_directory() const { return parent_of(directory) + "/losses"; }
  std::string snapshot_directory() const { return parent_of(directory) + "/snapshots"; }
  const std::vector<node_id>& replicas() const { return assignment.replicas; }
  std::size_t majority() const { return replicas().size() / 2 + 1; }
  /// Returns W, the number of replicas that must store a write before the reply is sent.
  std::size_t required_acks(acknowledgement level) const {
    return multi_writer::required_acks(level, replicas().size());
  }
  /// Returns the partition's assignment in `view`.
  understudy::assignment assignment_in(const cluster_view& view) const {
    return view.assignment_of(service.name(), partition.index);
  }
  std::string name() const { return group_name(service.name(), partition); }
  /// Returns the labels of the partition's metrics, plus `extra`.
  metrics::labels labels(metrics::labels extra = {}) const {
    return group_labels(service.name(), partition, std::move(extra));
  }
};

}  // namespace understudy::multi_writer
