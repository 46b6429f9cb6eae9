#pragma once
/// Whether one node should get requests, from what is known of it: active checks (does it answer,
/// what does the heartbeat monitor say) and passive ones (how did its requests end).
///
/// down: it answers no checks, or the monitor suspects it. A check that it answers ends that.
/// ejected: several requests in a row failed there (no answer in time, not reachable, overloaded);
/// for a time that grows with each ejection and shrinks back with time in service. Ejection is a
/// guess, so rules for all nodes together bound it: may_eject, panics. weight: after it was down or
/// ejected it gets its share back step by step (slow start). Pure: time comes in. Source: outlier
/// detection and panic threshold as Envoy has them.

#include "runtime/ports/clock.hpp"

#include <cstddef>

namespace understudy {

struct health_options {
  duration check_interval{0};      ///< 0: a quarter of the node's heartbeat_silence_max
  unsigned missed_checks_max = 3;  ///< checks in a row without an answer: it is down
  unsigned failures_max = 5;
  duration ejection_time_base = std::chrono::seconds{1};  ///< times how often it was ejected
  duration ejection_time_max = std::chrono::seconds{30};
  double ejection_ratio_max = 0.5;  ///< of the known nodes
  double panic_threshold = 0.3;     ///< fewer than this share usable: use all
  duration slow_start = std::chrono::seconds{1};
};

/// Whether one more of `known` nodes may be ejected: never the last, never more than the share (but
/// one of two or more always may).
bool can_eject(std::size_t ejected, std::size_t known, double ratio_max);

/// So few are usable that the checks are likelier wrong than the nodes.
bool should_panic(std::size_t usable, std::size_t known, double panic_threshold);

/// 0.1 when it has just come back, 1 after the window.
double slow_start_weight(duration since_recovery, duration window);

class target_health {
 public:
  explicit target_health(const health_options& options) : options_(&options) {}

  // -- active
  /// True when it is down from now on.
  bool on_check_sent();
  void on_check_reply(time_point now);
  /// True when it is down from now on.
  bool suspect();
  bool is_down() const { return suspected_ || missed_checks_ > options_->missed_checks_max; }

  // -- passive
  void record_success() { consecutive_failures_ = 0; }
  /// True when it should be ejected.
  bool record_failure() { return ++consecutive_failures_ >= options_->failures_max; }
  void eject(time_point now);
  bool is_ejected(time_point now) const { return now < ejected_until_; }

  double weight(time_point now) const;

 private:
  const health_options* options_;
  unsigned missed_checks_ = 0;  ///< checks sent since the last answer
  bool suspected_ = false;
  unsigned consecutive_failures_ = 0;
  unsigned ejections_ = 0;
  time_point ejected_until_{};
  time_point recovered_at_{};  ///< epoch: it was always there
};

}  // namespace understudy
