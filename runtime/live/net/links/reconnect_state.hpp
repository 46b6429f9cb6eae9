#pragma once
/// Tracks the attempts to connect to one peer, with exponential backoff.
///
/// An attempt has two phases: the TCP connect and the handshake. At most one attempt runs at a
/// time. The retry timer is independent of the attempt, because a new address of the peer
/// starts an attempt while the timer is still running.

#include "runtime/core/backoff.hpp"

#include <algorithm>
#include <chrono>
#include <optional>
#include <utility>

namespace understudy {

class reconnect_state {
 public:
  static constexpr std::chrono::milliseconds backoff_min{20};
  static constexpr std::chrono::milliseconds backoff_max{1000};

  /// Starts an attempt to connect to the peer. Returns false if a connection attempt is already
  /// running.
  bool begin_connect() {
    if (phase_ != phase::idle) return false;
    phase_ = phase::connecting;
    return true;
  }

  /// Records that the TCP connect has ended, successfully or not.
  void end_connect() { leave(phase::connecting); }

  /// Records that this node has sent its Hello on the new connection.
  void begin_handshake() {
    phase_ = phase::handshaking;
    refusal_reported_ = false;
  }

  bool is_handshaking() const { return phase_ == phase::handshaking; }

  /// Records that the handshake has failed.
  void end_handshake() { leave(phase::handshaking); }

  /// Records that the link is up, regardless of which side connected.
  void on_link_up() {
    leave(phase::handshaking);
    refusal_reported_ = false;
    reset_backoff();
  }

  /// Records a "connection refused" error. Returns true for the first error since the last
  /// successful connect.
  bool on_connection_refused() { return !std::exchange(refusal_reported_, true); }

  /// Marks the reconnect timer as running, and doubles the backoff for the next retry.
  /// @returns the maximum delay that the caller may set for this retry, or nullopt if the timer is
  ///   already running.
  std::optional<std::chrono::milliseconds> start_timer() {
    if (std::exchange(timer_running_, true)) return std::nullopt;
    const auto delay = backoff_;
    backoff_ = clamp_to_ms(backoff{backoff_min, backoff_max}.next(delay));
    return delay;
  }
  void on_timer_expired() { timer_running_ = false; }

  void reset_backoff() { backoff_ = backoff_min; }
  void maximize_backoff() { backoff_ = backoff_max; }

 private:
  enum class phase { idle, connecting, handshaking };

  void leave(phase ended) {
    if (phase_ == ended) phase_ = phase::idle;
  }

  phase phase_ = phase::idle;
  bool timer_running_ = false;
  bool refusal_reported_ = false;
  std::chrono::milliseconds backoff_ = backoff_min;
};

}  // namespace understudy
