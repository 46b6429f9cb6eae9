#pragma once
/// The controller's rules for services that no node runs any more. Pure.
///
/// A release that drops a service leaves its settings and files in place, so that a rollback finds
/// them. Only an operator deletes them. Each node then removes its own files, as
/// runtime/node/cluster/service_files.hpp describes.

#include "actors/cluster/metadata/controller_rules.hpp"
#include "runtime/node/findings/finding.hpp"

namespace understudy::metadata {

/// Deletes the settings, the placement and the stored types of the service `name`. Fails unless
/// every node has reported that it does not run the service, and has no work that waits for it. Has
/// the contract of apply_command().
status delete_service(cluster_view& view, const std::string& name, const command_context& context);

/// Returns a warning for each service that no active node runs.
std::vector<finding> find_unused_services(const cluster_view& view, const cluster_room& room);

}  // namespace understudy::metadata
