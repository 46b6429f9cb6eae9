#pragma once
/// What a node says of a service with several partitions: the sum of its replicas, and each of them
/// when asked for.

#include "actors/node/admin/admin_actor.hpp"

#include "messages/status.capnp.h"

namespace understudy {

/// Whether that node executes the requests of the group's clients, by what it says of itself: each
/// pattern has a word of its own for that role.
bool is_led_by(message::ServiceStatus::Reader status, const std::string& node);

/// Fills the sum of what the partitions' seats on `node` said. One that did not answer is in
/// nothing, but is leaderless. `each`: adds what every one of them said.
void fill_partitioned(message::ServiceStatus::Builder out, const reported_service& service,
                      const service_view& view, const std::string& node, bool per_partition);

/// What is null has no member in the JSON; scripts rely on these.
void fill_defaults(message::ServiceStatus::Builder out);

/// Why a replica cannot answer now; empty when it can. `name`: of its group.
std::string replica_unready_reason(const std::string& name, message::ServiceStatus::Reader status);

/// The partitions that this node leads, by what their seats said.
std::vector<std::uint32_t> partitions_led_by(const service_view& view, const std::string& node);

}  // namespace understudy
