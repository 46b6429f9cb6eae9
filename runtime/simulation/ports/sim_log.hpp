#pragma once
/// The simulated implementation of the `log_sink` interface. Log messages go to the run's
/// chronological log (the timeline), and into the hash that tests use to verify determinism. A log
/// message about an actor that failed an ensure() check fails the run.

#include "runtime/ports/log_sink.hpp"

#include <memory>

namespace understudy::sim {

class incarnation;

std::shared_ptr<log_sink> make_log_port(std::shared_ptr<incarnation> process);

}  // namespace understudy::sim
