// Checks that the data directory of a node matches the configuration of the services.
#include "actors/node/program.hpp"
#include "actors/replication/replica/partition_files.hpp"
#include "runtime/node/cluster/former_member_mark.hpp"
#include "runtime/node/cluster/service_files.hpp"
#include "runtime/storage/manifest.hpp"

namespace understudy {

namespace {

/// Deletes the recorded partition count in `directory` if no partition has followed it. A node that
/// has only waited for its cluster can thus start with a corrected file.
status forget_unused_partition_count(disk& data, const std::string& directory) {
  // Derive the directory of all partitions from the log directory of any one of several.
  constexpr partition_id any_of_several{0, 2};
  const auto partitions = parent_of(parent_of(log_directory_of(directory, any_of_several)));
  auto names = data.list(partitions);
  if (!names) return names.error();

  // The count is unused if its manifest is the only file.
  const bool has_only_manifest =
      names->size() == 1 && partitions + "/" + names->front() == manifest_path(partitions);
  if (!has_only_manifest) return done{};
  if (auto removed = data.remove(manifest_path(partitions)); !removed) return removed;
  return data.sync_directory(partitions);
}

}  // namespace

/// Looks into the directory of each replication pattern. Patterns cannot read each other's files,
/// so with data of another pattern, the service would appear empty.
status validate_service_data(const service_config& service, disk& data) {
  for (const auto& other : all_patterns()) {
    const auto directory = other.directory(service.name);
    auto partitions = stored_partition_count(data, directory);

    // A recorded count that contradicts the configuration does no harm if no partition has used it.
    const bool is_partitioned = partitions && *partitions > 1;
    if (is_partitioned &&
        (other.pattern != service.replication || *partitions != service.partitions)) {
      if (auto forgotten = forget_unused_partition_count(data, directory); !forgotten)
        return forgotten;
      partitions = stored_partition_count(data, directory);
    }
    if (!partitions) return partitions.error();
    // A count of 0 means that the directory of this pattern is unused.
    if (*partitions == 0 || other.pattern == service.replication) continue;
    return failure{errc::invalid_config,
                   "the data directory holds " + service.name + " of replication = \"" +
                       std::string{other.name} +
                       "\": restore that setting. If a wrong configuration file created only this "
                       "directory, empty only this directory"};
  }
  return ensure_partition_count(data, service.name, service.partitions,
                                traits_of(service.replication).directory(service.name));
}

status validate_data_directory(const cluster_config& config, disk& data) {
  if (auto usable = check_membership(data); !usable) return usable;
  // A service that has been deleted and added again must not find its former files.
  if (auto removed = remove_marked_services(data); !removed) return removed;
  for (const auto& service : config.services) {
    const auto valid = validate_service_data(service, data);
    // A damaged file is a fault of the directory. Any other error is one of the configuration.
    if (!valid && valid.error().code == errc::corrupted)
      return failure{errc::corrupted,
                     data.real_path("") + ": " + valid.error().text +
                         "; replace this file as docs/operate/recovery.md describes, or reset this "
                         "node if its peers have the data"};
    if (!valid) return failure{valid.error().code, config.file + ": " + valid.error().text};
  }
  return done{};
}

}  // namespace understudy
