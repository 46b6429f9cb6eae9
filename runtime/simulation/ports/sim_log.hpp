#pragma once
/// The simulated log port. Log messages go to the run's timeline and trace hash. A log message
/// about an actor that failed an ensure() check fails the run.

#include "runtime/ports/log_sink.hpp"

#include <memory>

namespace understudy::sim {

class incarnation;

std::shared_ptr<log_sink> make_log_port(std::shared_ptr<incarnation> process);

}  // namespace understudy::sim
