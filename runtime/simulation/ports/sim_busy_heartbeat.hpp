#pragma once
/// The pulse port of one incarnation: knows of each node that is at work (node::work), as long as
/// the link from there is not cut. Costs no events.

#include "runtime/ports/busy_heartbeat.hpp"

#include <memory>

namespace understudy::sim {

class incarnation;

std::shared_ptr<understudy::busy_heartbeat> make_busy_heartbeat_port(
    std::shared_ptr<incarnation> process);

}  // namespace understudy::sim
