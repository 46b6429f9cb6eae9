#pragma once
/// Parses the configuration tables of the `balance` DNS server: [zone], [check], [[backend]] and
/// [limits]. docs/reference/balance.md has a complete example.

#include <understudy/config.hpp>

#include "actors/failover/active_active/dns/server/zone_server.hpp"

#include <string>
#include <vector>

namespace balance {

using config = understudy::dns::zone_server_options;

/// Returns the names of the top-level tables that read_config() parses.
std::vector<std::string> config_table_names();

/// Parses and validates the configuration tables [zone], [check], [[backend]] and [limits]. Throws
/// understudy::config_error if the configuration is invalid.
config read_config(const understudy::toml_reader& file, const understudy::cluster_config& cluster);

}  // namespace balance
