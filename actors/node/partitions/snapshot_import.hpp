#pragma once
/// The actor that replaces the records of one partition with those of an exported snapshot
/// (snapshot_export.hpp). The snapshot may come from another cluster and another replication
/// pattern.
///
/// The actor first verifies the whole file, and changes nothing if the file is damaged, belongs to
/// another partition, or holds a key of another partition. The actor then erases all records and
/// writes the file's records, as a client of the partition with the acknowledgement level `quorum`.
/// The import is therefore replicated like any other write, and the commit hook reports a reset,
/// followed by the records.
///
/// An import is not atomic. Clients should not use the partition meanwhile, and an interrupted
/// import must be repeated. The actor keeps one block of the file in memory. With
/// multi-writer replication, all replicas must be in sync beforehand, because erasing spares the
/// writes that the executing replica has not seen.
///
/// Errors: corrupted, newer_format, invalid_input if the file is not an export of this partition or
/// a request exceeds the size limit, unreachable if a write is rejected or its outcome is unknown,
/// and disk errors.

#include <understudy/actor.hpp>
#include <understudy/service.hpp>

#include "actors/replica/replica_interface.hpp"

#include <memory>
#include <string>

namespace understudy {

/// Spawns an import of the file at `path`, relative to the node's data directory. The actor reports
/// to `completion` and exits.
caf::actor spawn_snapshot_import(caf::actor_system& system, const node_ptr& node,
                                 std::shared_ptr<const service> definition,
                                 const partition_id& partition, std::string path,
                                 std::shared_ptr<snapshot_completion> completion);

}  // namespace understudy
