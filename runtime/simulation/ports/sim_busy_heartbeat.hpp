#pragma once
/// Simulates busy heartbeats, with which a node tells its peers that it is alive although its event
/// loop is blocked. A peer is reported as busy while the peer is stalled (node::stall()), unless
/// the link from the peer is cut. The implementation reads the peer's state directly and schedules
/// no events.

#include "runtime/ports/busy_heartbeat.hpp"

#include <memory>

namespace understudy::sim {

class incarnation;

std::shared_ptr<understudy::busy_heartbeat> make_busy_heartbeat_port(
    std::shared_ptr<incarnation> process);

}  // namespace understudy::sim
