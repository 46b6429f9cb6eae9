#pragma once
/// The schema check across a backup (actors/cluster/schemas/schema_rules.hpp). A backup carries the
/// catalog of its services. A restore compares the program of each node with that catalog, as a
/// start on the old data directory would, and then makes the new cluster remember the catalog.
///
/// Suppose that version 2 has stored `note @2 :Text`, and that its backup is restored with version
/// 1, which lacks the field. That is safe, and the records keep their notes. Version 3 must then be
/// refused if it adds `count @2 :Int32`, although version 2 has never run in the new cluster.

#include "actors/cluster/backup/agent_client.hpp"
#include "actors/cluster/backup/backup_file.hpp"

namespace understudy::backup {

/// Returns the encoded catalog of the replicated services, including the versions that nodes have
/// run but the cluster view does not list yet. Call it after pinning the snapshots, so that it
/// covers every version that has written to them. Fails if no node answers.
result<std::string> collect_catalog(const agent_client& agents);

/// Checks that the programs of all nodes can read the backup, and then commits the backup's catalog
/// to the cluster view. The backup's services must have no data in the cluster. Does nothing for a
/// backup without a catalog, and may be repeated. Errors: invalid_config with the incompatible
/// changes and the value for `accepted`, and unreachable, which is temporary.
status adopt_catalog(const agent_client& agents, const manifest& content,
                     std::string_view accepted);

}  // namespace understudy::backup
