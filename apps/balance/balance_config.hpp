#pragma once
/// The tables of balance in its configuration: [zone], [check], [[backend]], [limits].
/// docs/dns.md has an example of everything.

#include <understudy/config.hpp>

#include "runtime/cluster/health_check.hpp"
#include "runtime/dns/zone.hpp"

#include <string>
#include <vector>

namespace balance {

struct config {
  understudy::dns::zone zone;
  std::vector<understudy::check_target> checks;  ///< one per backend, in its order
  std::uint32_t responses_per_second = 10'000;   ///< to one network over UDP; 0: no limit
  std::size_t tcp_connections_max = 256;
};

/// The names of its tables.
std::vector<std::string> config_table_names();

/// Throws understudy::config_error.
config read_config(const understudy::toml_reader& file, const understudy::cluster_config& cluster);

}  // namespace balance
