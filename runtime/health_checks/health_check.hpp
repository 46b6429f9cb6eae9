#pragma once
/// Defines health checks and evaluates their results with rise and fall thresholds, as HAProxy
/// does. The module performs no I/O.
///
/// A target's state is unknown until the first probe result, which sets the state directly. After
/// that, `fall` consecutive failures mark the target down, and `rise` consecutive successes mark
/// the target up. A target that stops responding is marked down after at most fall * interval plus
/// the duration of the last probe. That probe ends immediately if the connection is refused, and
/// after `timeout` if the target does not respond.

#include "runtime/ports/prober.hpp"

#include <chrono>
#include <cstdint>
#include <string>

namespace understudy {

/// The health check settings of one target. A probe starts every `interval`. `timeout` must not
/// exceed `interval`, so that at most one probe per target is in flight.
struct check_config {
  /// The request that each health probe sends to the checked server.
  understudy::probe_request probe;
  /// The time between the starts of two probes.
  std::chrono::milliseconds interval{1000};
  /// The time after which a probe without a response fails.
  std::chrono::milliseconds timeout{500};
  std::uint32_t rise = 2;  ///< Consecutive successes that mark a target up. At least 1.
  std::uint32_t fall = 3;  ///< Consecutive failures that mark a target down. At least 1.
};

/// A server to check, with the settings of the check.
struct check_target {
  std::string name;  ///< Unique among the targets of one health checker.
  /// How to check the server: the probe request, the probe interval, and the numbers of consecutive
  /// results that mark the server up or down.
  check_config check;
};

/// The health of a target, according to the probes of one node.
enum class check_state : unsigned char {
  unknown,  ///< No health probe of the checked server has completed yet.
  up,       ///< The target is healthy.
  down,     ///< The target is unhealthy.
};
/// Returns "unknown", "up" or "down".
std::string to_string(check_state state);

/// Tracks the health state of one target across probe results.
/// @internal
class check_history {
 public:
  check_history(std::uint32_t rise, std::uint32_t fall) : rise_(rise), fall_(fall) {}

  /// Records a probe result. Returns true if the target's state has changed.
  bool record(bool healthy);
  check_state state() const { return state_; }

 private:
  std::uint32_t rise_;
  std::uint32_t fall_;
  check_state state_ = check_state::unknown;
  /// The number of consecutive probe results that contradict `state_`, such as failures while the
  /// checked server is marked up.
  std::uint32_t contrary_results_ = 0;
};

}  // namespace understudy
