#pragma once
/// The exception that aborts a simulated run. The message contains the seed and the last entries of
/// the run's log of node messages and faults.

#include <stdexcept>
#include <string>

namespace understudy {

/// Reports a violation in a simulated run.
struct simulation_failure : std::runtime_error {
  /// Creates a failure whose what() consists of `violation` and `timeline`.
  explicit simulation_failure(const std::string& violation, const std::string& timeline = {})
      : std::runtime_error(timeline.empty() ? violation : violation + "\n" + timeline),
        summary(violation) {}

  /// The message without the timeline.
  std::string summary;
};

}  // namespace understudy
