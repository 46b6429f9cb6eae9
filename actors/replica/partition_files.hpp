#pragma once
/// Where a partition's replica keeps its files, and how many partitions a data directory was made
/// for, which never changes.
///
/// A service with one partition has its files directly in "kv/".
/// One with more has "kv/partitions/count", two lines, its format and how many, and a directory for
/// each beside it. Errors: invalid_config when the directory was made for another number;
/// corrupted; newer_format; what the disk reports.

#include "runtime/ports/disk.hpp"
#include "runtime/service/partition.hpp"

#include <string>
#include <vector>

namespace understudy {

/// Of the change log: "kv/log", or "kv/partitions/5/log".
std::string log_directory_of(const std::string& service, const partition_id& partition);

/// The loss journals of a service in a data directory, whatever its partitions. Empty: the
/// directory has nothing of the service.
result<std::vector<std::string>> loss_directories(disk& storage, const std::string& service);

/// Makes the number durable in a directory that has no data of the service, and compares it with
/// that of one that has. Blocks: a job for the executor, or before anything runs. `directory`: of
/// the service's files, if not one of its name.
status ensure_partition_count(disk& storage, const std::string& service, std::uint32_t count,
                              const std::string& directory = {});

/// For how many partitions a service's directory was made; 0: it has no data.
result<std::uint32_t> stored_partition_count(disk& storage, const std::string& directory);

}  // namespace understudy
