#pragma once
/// Helpers that set up virtual IP (VIP) management on the network interfaces of the local host.

#include <understudy/config.hpp>

#include "runtime/live/addresses/addresses_component.hpp"
#include "runtime/node/context.hpp"

#include <memory>

namespace understudy {

/// Opens the VIP manager for an interface. Removes and logs any virtual IP that a previous process
/// left on the interface. Returns a one-line error if a capability is missing or the interface does
/// not exist. The program must link understudy::addresses (see validate_components()).
result<std::shared_ptr<vip_manager>> open_vip_manager(const node_context& node, vip_options setup);

/// Checks that all configured nodes can run on one host. Fails if the cluster has several nodes and
/// a service has virtual IPs, because the nodes would share one interface.
status validate_single_host(const cluster_config& config);

}  // namespace understudy
