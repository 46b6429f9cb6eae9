#pragma once
/// Connects one process of a simulated node to the simulator. The clock, network, log and busy
/// heartbeat ports forward to the simulated world, and do nothing after the process has ended.

#include "runtime/simulation/incarnation.hpp"

#include <memory>

namespace understudy::sim {

/// Creates the ports of `process`, whose disk and executor must be set. The process draws random
/// numbers from `random`.
ports make_process_ports(const std::shared_ptr<incarnation>& process,
                         std::shared_ptr<random_source> random);

/// Creates the port that accepts the connections of simulated_connection.
std::shared_ptr<sockets> make_sockets_port(const std::shared_ptr<incarnation>& process);

}  // namespace understudy::sim
