// Checks that the data directory of a node matches the configuration of the services.
#include "actors/node/program.hpp"
#include "actors/replica/partition_files.hpp"
#include "runtime/cluster/former_member_mark.hpp"

namespace understudy {

/// Patterns cannot read each other's files, so the service would appear empty, also with
/// replication "none".
status validate_service_data(const service_config& service, disk& data) {
  for (const auto& other : all_patterns()) {
    if (!other.directory_suffix || other.pattern == service.replication) continue;
    const auto partitions = stored_partition_count(data, other.directory(service.name));
    if (!partitions) return partitions.error();
    if (*partitions == 0) continue;
    return failure{errc::invalid_config,
                   "the data directory holds " + service.name + " of replication = \"" +
                       std::string{other.name} +
                       "\": restore that setting. If a wrong configuration file created only this "
                       "directory, empty only this directory"};
  }
  if (!traits_of(service.replication).directory_suffix) return done{};
  return ensure_partition_count(data, service.name, service.partitions,
                                traits_of(service.replication).directory(service.name));
}

status validate_data_directory(const cluster_config& config, disk& data) {
  if (auto usable = check_membership(data); !usable) return usable;
  for (const auto& service : config.services) {
    const auto valid = validate_service_data(service, data);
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
