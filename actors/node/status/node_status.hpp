#pragma once
/// What a node says of itself over HTTP, made of what its actors told.

#include "actors/node/admin/admin_actor.hpp"
#include "runtime/node/context.hpp"

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "messages/status.capnp.h"

namespace understudy {

/// Adds what the app knows to the status.
using status_extension = std::function<void(const node_context&, message::NodeStatus::Builder)>;

/// As JSON. `each`: what every partition's replica says, too.
std::string node_status_json(const node_context& node, const node_view& view,
                             const std::vector<reported_service>& services, bool per_partition,
                             const status_extension& extension);

/// Why a replica of this node cannot answer now; empty when all can.
std::string node_unready_reason(const node_view& view,
                                const std::vector<reported_service>& services);

/// The services that take no writes here for want of disk space, by name; empty: all do.
std::string services_with_full_disk(const node_view& view);

/// Whether any group of the service has a member of that name.
bool has_member(const node_view& view, const std::string& service, std::string_view name);

}  // namespace understudy
