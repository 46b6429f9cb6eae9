#pragma once
/// The immutable settings of a Raft group, which consists of the replicas of one partition of one
/// service. Every replica holds its own copy of the settings.

#include <understudy/commit_hook.hpp>
#include <understudy/service.hpp>

#include "actors/replication/leader_follower/election/leader_balancer.hpp"
#include "actors/replication/replica/replica_limits.hpp"
#include "actors/replication/replica/reporting.hpp"
#include "actors/replication/replica/snapshots/transfer_budget.hpp"
#include "runtime/core/calls/acknowledgement.hpp"
#include "runtime/node/context.hpp"
#include "runtime/node/telemetry/handler_timer.hpp"
#include "runtime/storage/log/change_log.hpp"
#include "runtime/storage/state/state_engine.hpp"

#include <caf/actor.hpp>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

namespace understudy::raft {

/// Determines when the leader replies to a client. A request may override `mode`.
struct acknowledge_policy {
  acknowledgement mode = acknowledgement::quorum;
  /// Maximum time by which a follower may lag behind the leader and still count as in sync. A write
  /// with acknowledgement `all` waits only for in-sync followers.
  duration in_sync_lag = std::chrono::seconds{1};
  /// Enables lease reads: the leader serves reads without a heartbeat round to confirm its
  /// leadership. Safe only if no clock drifts from real time by more than `clock_drift_ppm`
  /// (lease.hpp).
  bool read_lease = false;
  std::uint32_t clock_drift_ppm = 10'000;
};

struct group {
  understudy::service service;
  partition_id partition = {};  ///< The partition of `service` that the group stores.
  std::string name = {};        ///< For example "kv" or "kv/5"; see group_name().
  std::string directory = {};   ///< The directory of the change log on the node's disk.
  actor_key replica = {};
  caf::actor monitor = {};  ///< This node's heartbeat monitor. May be null in tests.
  replica_limits limits = {};
  acknowledge_policy acknowledge{};
  engine_ptr engine = memory_engine();  ///< The storage engine that holds the records.
  /// The node's cluster view, which provides the assignment and the election priorities.
  std::shared_ptr<const view_cell> views = std::make_shared<view_cell>();
  /// The assignment version that has added this replica. Tells the replica apart from a former
  /// replica on the same node.
  std::uint64_t added_at = 0;
  /// If true, the group is expected to have data and never bootstraps as an empty group.
  bool existing = false;
  bool is_only_service = true;  ///< True if the program runs no other service.
  commit_hook on_commit = {};
  std::shared_ptr<transfer_budget> move_budget = {};  ///< Null if moves have no limit.
  /// The metrics that the roles of the replica update, on the event loop.
  mutable handler_timer handler_times = {};
  mutable metrics::histogram commit_times = {};

  /// Returns the metric labels of the group, merged with `extra`.
  metrics::labels labels(metrics::labels extra = {}) const {
    return group_labels(service.name(), partition, std::move(extra));
  }
  /// Returns the partition's assignment in the node's current view, or null if there is none.
  std::shared_ptr<const assignment> current_assignment() const {
    auto view = views->current();
    const auto* found = view->find_assignment(service.name(), partition.index);
    return {std::move(view), found};
  }
  /// Returns the partition's assignment, or an assignment to all nodes if the view has none.
  assignment assignment_or_all_nodes() const {
    return views->current()->assignment_of(service.name(), partition.index);
  }
  /// Returns the election priorities, which do not apply to the metadata group.
  priority_map priorities() const {
    if (service.name() == metadata_group_name) return {};
    return views->current()->priorities;
  }
  unsigned priority(node_id node) const { return priority_of(node, priorities()); }

  /// Returns true if `node` enters the group as a witness, a voter that stores no records. The
  /// metadata group has no witnesses.
  bool is_witness(node_id node) const {
    const auto view = views->current();
    const auto* found = view->find(node);
    return found != nullptr && found->is_witness && service.name() != metadata_group_name;
  }
  /// Returns the log severity for events that occur in each partition independently, such as a
  /// leader change. With several partitions, the severity is lowered to avoid flooding the
  /// operator's log.
  severity partition_event_severity() const {
    return partition.is_sole() ? severity::event : severity::info;
  }
  /// Returns the log severity for conditions that all partitions of a node detect at the same time.
  /// Only partition 0 logs such a condition as an operator event.
  severity node_event_severity() const {
    return partition.index == 0 ? severity::event : severity::info;
  }
};

using group_ptr = std::shared_ptr<const group>;

}  // namespace understudy::raft
