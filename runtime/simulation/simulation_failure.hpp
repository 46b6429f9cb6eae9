#pragma once
/// The exception that aborts a simulated run. The message contains the seed and the last entries of
/// the run's log of node messages and faults.

#include <stdexcept>

namespace understudy {

struct simulation_failure : std::runtime_error {
  using std::runtime_error::runtime_error;
};

}  // namespace understudy
