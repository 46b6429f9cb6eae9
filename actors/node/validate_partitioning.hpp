#pragma once
/// Refuses a release whose service::partition_by() would hide records that the node has stored.
///
/// Two functions cannot be compared, and sample keys (stored_names.hpp) miss a change that concerns
/// only some keys. The node therefore applies the function to its own stored keys. That reads all
/// its records, so it happens only at the first start of a build. A service without the function is
/// checked once more after the function's removal, and then no longer.

#include <understudy/app.hpp>

#include "runtime/node/context.hpp"

namespace understudy {

/// Fails if a replica stores a record or an entity that `application` would look for in another
/// partition. Leaves files that cannot be read to their replica, and tries them again at the next
/// start. Blocks. Requires that validate_data_directory() has succeeded, and that no actor runs.
/// @returns the checks for the keys that the node has yet to receive.
result<key_checks> validate_partitioning(const app& application, const cluster_config& config,
                                         const node_context& node);

}  // namespace understudy
