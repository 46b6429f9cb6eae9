#pragma once
/// Lets the clerks call a worker, the chief or a tally without waiting for the outcomes, and checks
/// the promises of docs/reference/entities.md about the order of these calls, under all faults.

#include "tests/swarm/deployment.hpp"

namespace understudy::swarm {

/// Makes the clerk of a random node send a few bursts of calls to one receiver, from now on.
void start_call_bursts(deployment& cluster, sim::random_stream& random);

/// Describes a broken promise, or returns an empty string. Ignores the calls without an outcome.
std::string find_disorder(deployment& cluster);

}  // namespace understudy::swarm
