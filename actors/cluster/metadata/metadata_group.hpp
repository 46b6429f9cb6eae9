#pragma once
/// The metadata group: a built-in leader-follower service with one record, which holds the cluster
/// view. Only the controller reads and writes the record. The service handles ReadMetadata and
/// WriteMetadata, a compare-and-set on the view's version.

#include <understudy/config.hpp>
#include <understudy/service.hpp>

#include "runtime/node/context.hpp"

namespace understudy::metadata {

service make_service();

/// Makes the committed view in the data directory the view of `node`. Without a stored view,
/// publishes a view that is built from `config` and the encoded catalog `schemas`. Blocks.
/// Errors: corrupted, newer_format, disk errors.
status publish_first_view(const node_context& node, const cluster_config& config,
                          const shared_bytes& schemas = {});

}  // namespace understudy::metadata
