#pragma once
/// The actor that performs the steps of a backup or a restore on one node. The commands decide the
/// order of the steps (take_backup.hpp, restore_backup.hpp), and reach the agent over HTTP.
///
/// The agent owns the snapshots that one backup has pinned on the node, and the records of one
/// write that arrive in several requests. The agent drops both if the command stays silent for a
/// minute. The durable state is elsewhere: the pause record and the restore marker in the
/// partitions, and the hold in the cluster view.
///
/// Receives: backup_call. Sends: export_snapshot to the local replicas, ImportRecords and
/// OutboxRequest through the node's gateways, and a backup's schema catalog to the controller.

#include <understudy/config.hpp>

#include "actors/cluster/schemas/schema_catalog.hpp"
#include "runtime/node/node_actor.hpp"

#include <functional>
#include <memory>
#include <string>

#include "actors/cluster/backup/backup.capnp.h"

namespace understudy::backup {

struct backup_call {
  std::string request;  ///< A serialized message::BackupRequest, which may be malformed.
  /// Receives a serialized message::BackupReply. Is not called if the agent exits first.
  std::function<void(std::string)> respond;
};

actor_key agent_key();

/// Starts the agent. `versions` is the result of metadata::load_first_view().
caf::actor spawn_agent(caf::actor_system& system, const node_ptr& node,
                       std::shared_ptr<const cluster_config> config,
                       std::shared_ptr<const schema_catalog> versions);

}  // namespace understudy::backup
