#pragma once
/// Lets messages collect while clients' calls scatter them over many channels, like Kafka's
/// `linger.ms`. Has no clock and no I/O.
///
/// Suppose that 64 clients each make a call that sends one message, in a service with 12
/// partitions. The messages fall into 144 channels, so nearly each one gets a request and a log
/// entry of its own, which cost more than the call. These clients do not wait for their messages.
/// They go on calling, and a short delay therefore fills the batches.
///
/// In a flow, each message causes the next one, so the delays would add up and gain nothing. The
/// first message of a flow therefore ends the lingering. A channel with a backlog never lingers.

#include "runtime/ports/clock.hpp"

#include <algorithm>
#include <cstdint>
#include <utility>

namespace understudy::entities {

class delivery_linger {
 public:
  /// Starts a pass of the relay. `unawaited_sends` is the count of that name in hosted_service.
  void start_pass(time_point now, std::uint64_t unawaited_sends) {
    const auto deliveries = std::exchange(deliveries_, 0);
    if (unawaited_sends < unawaited_sends_min)
      until_ = {};
    else if (pass_started_at_ >= until_ && deliveries >= deliveries_min)
      until_ = pass_started_at_ + std::min(deliveries * time_per_delivery, time_max);
    pass_started_at_ = now;
  }
  /// Records that the current pass has started a delivery.
  void on_delivery() { ++deliveries_; }
  /// Returns the earliest time for the delivery of a channel in which `messages` wait.
  time_point due_at(std::uint64_t messages) const {
    return messages < full_batch_messages ? until_ : time_point{};
  }

 private:
  static constexpr std::uint64_t full_batch_messages = 32;
  /// More calls than usually run between the handler of a flow and its commit.
  static constexpr std::uint64_t unawaited_sends_min = 256;
  static constexpr int deliveries_min = 8;
  /// Below 500 calls per second, each wait collects fewer messages than the wait before it, and so
  /// the lingering ends by itself.
  static constexpr duration time_per_delivery = std::chrono::milliseconds{2};
  static constexpr duration time_max = std::chrono::milliseconds{100};

  time_point until_;
  time_point pass_started_at_;
  int deliveries_ = 0;
};

}  // namespace understudy::entities
