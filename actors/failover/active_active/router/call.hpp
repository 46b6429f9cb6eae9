#pragma once
/// The state of one request in a router, the client-side load balancer of a stateless service. Such
/// a request is named a call. This header also has the rules that decide when to send, retry or
/// give up a call. The rules use no clock and no I/O.
///
/// An attempt is the request sent to one node under one request id. An attempt is in doubt until
/// the node rejects the request, because the node may still execute the request and reply at any
/// time.
///
/// - An idempotent request that gets no timely reply is first also sent to a second node (hedged).
///   After a timeout, the request is retried at other nodes.
/// - A non-idempotent request must not run on two nodes. While an attempt is in doubt, the router
///   resends the same request id to the same node, which deduplicates the request. When no attempt
///   is in doubt, the router may choose another node.
/// - At the deadline, the outcome is unknown if an attempt is in doubt, and rejected otherwise.

#include "messages/frame.hpp"
#include "runtime/ports/clock.hpp"

#include <cstddef>
#include <vector>

namespace understudy {

struct attempt {
  std::size_t target = 0;
  session_id session;
  request_sequence sequence;
  time_point sent_at;
  unsigned send_count = 1;
  bool rejected = false;  ///< True if the node certainly did not execute the request.
  /// True if the node is too slow or has failed, so the router may try another node.
  bool timed_out = false;
};

struct call {
  frame request_frame;  ///< The encoded request, as last sent or as prepared for the first attempt.
  bool idempotent = false;
  bool hedged = false;
  time_point submitted_at;
  time_point deadline;
  std::vector<attempt> attempts;

  /// Returns true if a node may have executed the request or may still execute the request.
  bool is_in_doubt() const;
  /// Returns true if an attempt at `target` is neither rejected nor timed out.
  bool is_waiting_for(std::size_t target) const;
  bool has_tried(std::size_t target) const;
  /// Returns the newest attempt that is neither rejected nor timed out, or null if there is no such
  /// attempt.
  const attempt* latest_open_attempt() const;
};

struct call_timing {
  duration attempt_timeout{0};
  duration hedge_delay{0};
  /// How often a request that waits to be retried checks whether the router's retry budget (a token
  /// bucket) allows the retry.
  duration budget_poll_interval{0};
  /// The interval between tries to send a request that no node has received, or that every
  /// receiving node has rejected.
  duration unsent_retry_interval{0};
};

enum class call_step : unsigned char {
  wait,    ///< Do nothing until next_step_at().
  expire,  ///< Complete the call, because the deadline has passed.
  send,    ///< Send the request to any node, because no earlier attempt can be executed.
  retry,   ///< Retry at another node after a timeout, if the retry budget allows a retry.
  hedge,   ///< Also send the request to a second node, if the retry budget allows a hedge.
  resend,  ///< Send the same request id to the same node again.
};

constexpr std::size_t attempts_max = 64;

/// Returns true if the router has made no attempt to send the request `c` for a quarter of the
/// request's timeout. Such a request may be retried even if the retry budget is exhausted. An
/// exhausted budget therefore delays a request but still allows four attempts.
bool is_overdue(const call& c, time_point now);

/// Returns the action that the router must take for the call at time `now`.
call_step next_step(const call& c, time_point now, const call_timing& timing);

/// Returns the time at which the router must call next_step() again, unless a reply arrives
/// earlier.
time_point next_step_at(const call& c, time_point now, const call_timing& timing);

}  // namespace understudy
