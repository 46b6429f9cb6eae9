#pragma once
/// Reads the settings of active-passive groups: the virtual addresses of a service, and singletons.
/// The functions throw config_error for an invalid value.

#include <understudy/config.hpp>

#include "runtime/core/config/toml_reader.hpp"

#include <chrono>
#include <string>
#include <vector>

namespace understudy {

/// Reads the key `addresses` of the table `from`, which must list at least one address.
std::vector<ip_prefix> read_addresses(const toml_reader& from);

/// Reads the key `startup_listen_ms` of the table `from`, or returns its default. If `applies` is
/// false, refuses the key and returns 0, because a lease alone keeps a starting node from becoming
/// a second holder.
std::chrono::milliseconds read_startup_listen(const toml_reader& from, bool applies);

/// Checks that no node listens on one of the virtual `addresses`. A virtual address exists on only
/// one machine at a time, so it cannot be a node's permanent address.
void check_not_node_address(const toml_reader& from, const std::vector<ip_prefix>& addresses,
                            const std::vector<node_config>& nodes);

/// Reads the virtual addresses of the service `from` with their failover settings, apart from the
/// key `interface`. The defaults depend on `timings`; see default_group().
address_config read_address_group(const toml_reader& from, const timing& timings);

/// Returns the default settings of the singleton `name`, overridden by the table `from`.
singleton_config read_singleton(std::string name, const toml_reader& from, const timing& timings);

}  // namespace understudy
