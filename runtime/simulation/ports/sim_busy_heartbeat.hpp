#pragma once
/// The simulated busy_heartbeat port of one incarnation. The port reports a peer as busy while the
/// peer is stalled (node::stall()), unless the link from the peer is cut. The port reads the peer's
/// state directly and schedules no events.

#include "runtime/ports/busy_heartbeat.hpp"

#include <memory>

namespace understudy::sim {

class incarnation;

std::shared_ptr<understudy::busy_heartbeat> make_busy_heartbeat_port(
    std::shared_ptr<incarnation> process);

}  // namespace understudy::sim
