#pragma once
/// Tracks the health of one node to which a router (the client-side load balancer) sends requests.
/// The evidence comes from periodic health checks and from failed requests (outlier detection). The
/// caller passes in the time.
///
/// - A node is down if the node misses too many health checks or the heartbeat monitor suspects the
///   node. A reply to a health check marks the node as up again.
/// - A node is ejected, that is, not used for a while, after several consecutive failed requests
///   (timeout, unreachable, overloaded). The ejection time grows with each ejection and shrinks
///   again while the node stays in service. Ejection is a heuristic, so can_eject() and
///   should_panic() limit the effect on the whole cluster.
/// - After being down or ejected, a node regains full weight gradually (slow start).
///
/// Source: Envoy's outlier detection and panic threshold.

#include "runtime/ports/clock.hpp"

#include <cstddef>

namespace understudy {

/// Returns true if the router may eject (temporarily stop using) one more node, when `ejected` of
/// the `known` nodes are already ejected. At most half of the nodes may be ejected.
bool can_eject(std::size_t ejected, std::size_t known);

/// Returns true if fewer than 30 % of the known nodes are usable. The router then ignores the
/// health checks (panic mode).
bool should_panic(std::size_t usable, std::size_t known);

/// Returns the weight of a recovered node, which rises linearly to 1 within a second and is at
/// least 0.1.
double slow_start_weight(duration since_recovery);

class target_health {
 public:
  /// A node that misses more consecutive health checks than this limit is down.
  static constexpr unsigned missed_checks_max = 3;
  /// The number of consecutive failed requests after which the router ejects a node.
  static constexpr unsigned failures_max = 5;
  /// The length of a node's first ejection. The n-th ejection lasts n times as long.
  static constexpr duration ejection_time_base = std::chrono::seconds{1};
  static constexpr duration ejection_time_max = std::chrono::seconds{30};

  // -- Active health checks
  /// Records that a health check was sent. Returns true if the node has just become down.
  bool on_check_sent();
  void on_check_reply(time_point now);
  /// Records that the heartbeat monitor suspects the node. Returns true if the node has just become
  /// down.
  bool suspect();
  bool is_down() const { return suspected_ || missed_checks_ > missed_checks_max; }

  // -- Passive outlier detection
  void record_success() { consecutive_failures_ = 0; }
  /// Records a failed request. Returns true if the node should be ejected.
  bool record_failure() { return ++consecutive_failures_ >= failures_max; }
  void eject(time_point now);
  bool is_ejected(time_point now) const { return now < ejected_until_; }

  double weight(time_point now) const;

 private:
  unsigned missed_checks_ = 0;  ///< The number of health checks sent since the last reply.
  bool suspected_ = false;
  unsigned consecutive_failures_ = 0;
  unsigned ejections_ = 0;
  time_point ejected_until_{};
  /// When the node's weight starts to ramp up after a failure (slow start). The clock's epoch if
  /// the node has never failed.
  time_point recovered_at_{};
};

}  // namespace understudy
