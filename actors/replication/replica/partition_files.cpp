#include "actors/replication/replica/partition_files.hpp"

#include "runtime/storage/log/segment_files.hpp"
#include "runtime/storage/manifest.hpp"

#include <algorithm>
#include <optional>

namespace understudy {

namespace {

std::string partitions_directory(const std::string& service) {
  return service + "/partitions";
}

std::string partition_count_text(std::uint32_t count) {
  return count == 1 ? "1 partition" : std::to_string(count) + " partitions";
}

/// Returns the partition count from the manifest, or nullopt if there is no such manifest.
result<std::optional<std::uint32_t>> read_count(disk& storage, const std::string& service) {
  const auto path = manifest_path(partitions_directory(service));
  auto stored = read_manifest(storage, path, message::Manifest::PARTITION_COUNT);
  if (!stored && stored.error().code == errc::not_found) return std::optional<std::uint32_t>{};
  if (!stored) return stored.error();

  // A service with a single partition has no such manifest.
  const auto count = stored->content.getPartitionCount();
  if (count < 2 || count > partitions_max) return corrupted_manifest(path);
  return std::optional{count};
}

status write_count(disk& storage, const std::string& service, std::uint32_t count) {
  const auto directory = partitions_directory(service);
  if (auto created = make_log_directory(storage, directory); !created) return created;
  return write_manifest(storage, manifest_path(directory),
                        [count](auto content) { content.setPartitionCount(count); });
}

result<bool> exists(disk& storage, const std::string& path) {
  auto opened = storage.open(path, open_mode::read);
  if (opened) return true;
  if (opened.error().code == errc::not_found) return false;
  return opened.error();
}

}  // namespace

result<std::uint32_t> stored_partition_count(disk& storage, const std::string& directory) {
  auto stored = read_count(storage, directory);
  if (!stored) return stored.error();
  if (*stored) return **stored;

  // Partitions without their manifest must not be mistaken for a new or an unpartitioned service.
  auto partitions = storage.list(partitions_directory(directory));
  if (!partitions) return partitions.error();
  if (std::ranges::any_of(*partitions,
                          [](const auto& name) { return !name.starts_with("MANIFEST"); }))
    return failure{errc::corrupted, manifest_path(partitions_directory(directory)) +
                                        ": is missing, although the directory holds partitions"};

  // Otherwise the service has one partition if there are any files of a replica.
  auto has_manifest = exists(storage, manifest_path(directory));
  if (!has_manifest) return has_manifest.error();
  auto log = storage.list(directory + "/log");
  if (!log) return log.error();
  return *has_manifest || !log->empty() ? 1u : 0u;
}

std::string log_directory_of(const std::string& service, const partition_id& partition) {
  if (partition.is_sole()) return service + "/log";
  return partitions_directory(service) + "/" + std::to_string(partition.index) + "/log";
}

result<std::vector<std::string>> loss_directories(disk& storage, const std::string& service) {
  auto stored = read_count(storage, service);
  if (!stored) return stored.error();

  // A single partition has its journal in the service's directory. The journal may be all that is
  // left of the replica.
  if (!*stored) {
    const auto single_directory = service + "/losses";
    auto partitions = stored_partition_count(storage, service);
    if (!partitions) return partitions.error();
    auto journal = storage.list(single_directory);
    if (!journal) return journal.error();
    if (*partitions == 0 && journal->empty()) return std::vector<std::string>{};
    return std::vector{single_directory};
  }

  std::vector<std::string> directories;
  for (std::uint32_t i = 0; i < **stored; ++i)
    directories.push_back(partitions_directory(service) + "/" + std::to_string(i) + "/losses");
  return directories;
}

status ensure_partition_count(disk& storage, const std::string& service, std::uint32_t count,
                              const std::string& directory) {
  const auto& data_directory = directory.empty() ? service : directory;
  auto stored_count = stored_partition_count(storage, data_directory);
  if (!stored_count) return stored_count.error();
  if (*stored_count == count) return done{};

  // With another count, keys would belong to other partitions than those that store them.
  if (*stored_count != 0)
    return failure{errc::invalid_config,
                   "the data directory holds " + service + " in " +
                       partition_count_text(*stored_count) + ", and the configuration has " +
                       std::to_string(count) + ": the number never changes; set service." +
                       service + ".partitions = " + std::to_string(*stored_count) +
                       ", or start with empty data directories on all nodes; `restore` can load a "
                       "backup into a multiple of its partitions"};

  // The directory is new. The layout of a single partition needs no manifest.
  if (count == 1) return done{};
  return write_count(storage, data_directory, count);
}

}  // namespace understudy
