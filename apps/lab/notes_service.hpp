#pragma once
/// The default experiment of `lab compare`: a stateful service that stores notes, and a stateless
/// actor that replies to pings.

#include <understudy/lab.hpp>

namespace lab {

/// Returns the experiment with the service and the actor. The notes workload has equally many reads
/// and writes, spread over 200 keys.
understudy::compare::experiment notes_experiment();

}  // namespace lab
