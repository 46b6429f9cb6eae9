#pragma once
/// Starts the replica of one partition under the service's replication pattern. This module is the
/// only place that maps a pattern to its actors. All other code uses the common interface of
/// replicas (actors/replication/replica/replica_interface.hpp).

#include <understudy/commit_hook.hpp>
#include <understudy/config.hpp>
#include <understudy/service.hpp>

#include "actors/replication/multi_writer/crdt/merge_plan.hpp"
#include "actors/replication/multi_writer/crdt/record_cache.hpp"
#include "actors/replication/replica/replica_limits.hpp"
#include "runtime/node/node_actor.hpp"
#include "runtime/storage/state/state_engine.hpp"

#include <functional>
#include <memory>
#include <vector>

namespace understudy {

class redo_log;
class transfer_budget;

/// Changes limits of a leader-follower service for which the configuration has no key. With a tiny
/// window or cache, a short simulation reaches the code for large backlogs.
using limits_adjuster = std::function<void(replica_limits&)>;

/// The parts of a program and of its configuration that all replicas of a node need.
struct replica_environment {
  std::vector<service> services;
  std::shared_ptr<const cluster_config> config;
  std::shared_ptr<redo_log> redo;  ///< Makes the appends of all logs durable with one sync.
  std::shared_ptr<transfer_budget> move_budget;  ///< Limits the data that the node sends for moves.
  engine_ptr rocks = {};  ///< The RocksDB engine. Null if no service uses RocksDB.
  commit_hook on_commit = {};
  limits_adjuster adjust_limits = {};
  std::shared_ptr<crdt::record_cache> record_cache = std::make_shared<crdt::record_cache>();
};

/// Returns the settings of the service `name`, or the defaults if `config` does not list the
/// service.
service_config settings_of(const cluster_config& config, const std::string& name);

/// Returns the merge rules of the records of `definition`.
/// @throws std::invalid_argument if the merge annotations of a record type are invalid.
crdt::merge_plans merge_plans_of(const service& definition, conflict_policy conflicts,
                                 const crdt::merge_wrapper& wrap = {});

/// Spawns the actor that represents `partition` of `definition` on `node`, under the node's current
/// cluster view. For a leaderless service, that actor is the coordinator. `since` is the
/// assignment version that created the replica, or 0 for the proxy of a multi-writer partition.
caf::actor spawn_partition(caf::actor_system& system, const node_ptr& node,
                           const replica_environment& environment, const service& definition,
                           const partition_id& partition, std::uint64_t since);

/// Returns the work item that must run before the log of the stopped replica of `partition` is
/// deleted. The work item journals the acknowledged writes that only this log may hold. Returns
/// null for a multi-writer replica, which hands its writes over before it stops. If
/// `is_last_attempt` is true, the work item reports a failure as an event, and succeeds.
std::function<status()> make_loss_journal_work(const node_context& node,
                                               const replica_environment& environment,
                                               const service& definition,
                                               const partition_id& partition, bool is_last_attempt);

}  // namespace understudy
