#pragma once
/// The protocol of the command `restore`, for every replication pattern:
///
///   1. verify   read the whole file, and compare its services with those of the cluster
///   2. inspect  each partition must be empty, or belong to an interrupted restore, and the program
///               of each node must be able to read the backup (backup_schemas.hpp)
///   3. begin    each partition stores a marker, and rejects all other requests from now on
///   4. write    stream the records to the partitions, as replicated writes
///   5. seal     each partition notes that all partitions are complete
///   6. finish   each partition erases its marker, and serves requests
///   7. resume   only if the operator has said so, end the hold that began before step 3 (hold.hpp)
///
/// No record changes before step 3. A restore that is interrupted before the end of step 5 starts
/// over when it is repeated. Afterwards, some partitions may already have accepted new writes, so a
/// repeated restore only completes step 6. See runtime/service/import_records.hpp.
///
/// If the cluster has more partitions than the backup, a repartitioner rewrites the records in step
/// 4. For entities, it first reads the file once more, before step 3.

#include <understudy/service.hpp>

#include "actors/cluster/backup/agent_client.hpp"
#include "actors/cluster/backup/backup_file.hpp"

namespace understudy::backup {

enum class restore_phase { verifying, surveying, writing };

struct restore_options {
  std::uint64_t attempt_id = 0;  ///< A random number.
  /// The program's services, which define the partition of each key.
  std::vector<service> services = {};
  std::function<void(restore_phase, const totals&)> on_progress = [](auto, auto&) {};
  std::string accepted_schema_change = {};  ///< The option `--accept-schema-change`.
  bool resumes = false;                     ///< The option `--resume`.
  /// Creates the cluster on hold, so that no singleton ever starts. Null if the cluster exists.
  std::function<status()> create_cluster = nullptr;
  /// The partition count that each service has after `create_cluster`.
  std::map<std::string, std::uint32_t> planned_partitions = {};
};

struct restore_report {
  manifest content;
  totals size;
  /// The new partition count of each service that has more partitions than in the backup.
  std::map<std::string, std::uint32_t> multiplied = {};
  std::string held_work = {};  ///< Names what waits for `restore --resume`. May be empty.
};

/// Returns the error for a backup with `service`, which `lacking`, such as "this program", lacks.
failure missing_service_error(const std::string& service, std::string_view lacking);

/// Verifies a backup file without contacting a cluster. Returns the errors of read_file().
result<restore_report> verify_backup(const byte_source& file, const restore_options& options);

/// Restores `file` into the cluster, all of whose nodes must be reachable. The text of an error
/// says whether the cluster is unchanged. Only a stream is not verified before the first change.
result<restore_report> restore_backup(const transport& nodes, const byte_source& file,
                                      const restore_options& options);

}  // namespace understudy::backup
