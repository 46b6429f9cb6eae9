#pragma once
/// Measures and removes the files of a service that an operator deletes. Every function with a disk
/// blocks, and returns its errors.
///
/// The name of a deleted service may be used again, so a node must never open the old files for the
/// new service. Suppose that node c crashes right after the deletion is committed, and returns once
/// a later release has added the service again. Its next view has a placement for the service, just
/// like its last one. That view also says when the service was deleted, however, and node c marks
/// the files before it stores the view. It removes all marked files before it opens any replica.

#include "runtime/node/cluster/cluster_view.hpp"
#include "runtime/ports/disk.hpp"

#include <cstdint>
#include <string>
#include <vector>

namespace understudy {

/// Returns the services that `previous` places, and that were deleted up to the view `next`.
std::vector<std::string> services_deleted_since(const cluster_view& previous,
                                                const cluster_view& next);

/// Durably marks the files of `services` for removal.
status mark_for_removal(disk& storage, const std::vector<std::string>& services);
/// Removes the files of `service`, and then their mark. Requires that no replica uses them.
status remove_service_files(disk& storage, const std::string& service);
/// Calls remove_service_files() for each service that has a mark.
status remove_marked_services(disk& storage);

/// Returns the size of the files of `service` in bytes. Skips those that cannot be read.
std::uint64_t measure_service_files(disk& storage, const std::string& service);

}  // namespace understudy
