#pragma once
/// The directory layout of a service's partitions, and the stored partition count, which never
/// changes for a data directory.
///
/// A service "kv" with one partition stores its files directly in "kv/". A service with several
/// partitions has one directory per partition in "kv/partitions/". The manifest of
/// "kv/partitions/" holds the partition count.
///
/// Errors: invalid_config if the directory was created with a different partition count, corrupted,
/// newer_format, and disk errors.

#include "runtime/core/records/partition.hpp"
#include "runtime/ports/disk.hpp"

#include <string>
#include <vector>

namespace understudy {

/// Returns the directory of a partition's change log, for example "kv/log" or
/// "kv/partitions/5/log".
std::string log_directory_of(const std::string& service, const partition_id& partition);

/// Returns the loss journal directories of all partitions of `service`, or an empty list if the
/// disk has no data of the service.
result<std::vector<std::string>> loss_directories(disk& storage, const std::string& service);

/// Persists the partition count if the service has no data yet, and otherwise checks `count`
/// against the stored count. `directory` defaults to the service name. Blocks on disk I/O, so call
/// this function from an executor work item or during startup.
status ensure_partition_count(disk& storage, const std::string& service, std::uint32_t count,
                              const std::string& directory = {});

/// Returns the partition count with which a service's directory was created, or 0 if the directory
/// has no data.
result<std::uint32_t> stored_partition_count(disk& storage, const std::string& directory);

}  // namespace understudy
