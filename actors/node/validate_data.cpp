// Whether a node's data directory belongs to the services as they are configured.
#include <understudy/app.hpp>

#include "actors/leaderless/placement.hpp"
#include "actors/replica/partition_files.hpp"

namespace understudy {

namespace {

status claim_placement(const cluster_config& config, const service_config& service, disk& data) {
  std::vector<std::string> nodes;
  for (const auto& each : config.nodes) nodes.push_back(each.name);
  return leaderless::store_or_verify_placement(
      data, traits_of(service.replication).directory(service.name),
      leaderless::make_placement(std::move(nodes), service.replicas, service.partitions));
}

/// The records of one pattern are none of another's. With replication "none" the service would look
/// empty.
status validate_service_data(const service_config& service, disk& data) {
  for (const auto& other : all_patterns()) {
    if (!other.directory_suffix || other.pattern == service.replication) continue;
    const auto partitions = stored_partition_count(data, other.directory(service.name));
    if (!partitions) return partitions.error();
    if (*partitions == 0) continue;
    return failure{
        errc::invalid_config,
        "the data directory holds " + service.name + " of replication = \"" +
            std::string{other.name} +
            "\": set that again. If a wrong file made only this directory, empty only this one"};
  }
  if (!traits_of(service.replication).directory_suffix) return done{};
  return ensure_partition_count(data, service.name, service.partitions,
                                traits_of(service.replication).directory(service.name));
}

}  // namespace

status validate_data_directory(const cluster_config& config, disk& data) {
  for (const auto& service : config.services) {
    auto valid = validate_service_data(service, data);
    if (valid && service.replication == replication_pattern::leaderless)
      valid = claim_placement(config, service, data);
    if (!valid) return failure{valid.error().code, config.file + ": " + valid.error().text};
  }
  return done{};
}

}  // namespace understudy
