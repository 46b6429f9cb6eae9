#pragma once
/// The token bucket that limits the data that one node sends for moves (`[moves]
/// bytes_per_second`). All partitions of the node share the bucket, on the event loop.
///
/// A sender reads available_at() once, waits until that time, sends one chunk and calls consume().
/// The sender does not check again after the wait, so no sender starves. The bucket may go into
/// debt by one chunk per sender, which delays the following chunks.
///
/// While cluster_view::are_moves_paused is set, the senders send nothing that counts against the
/// budget, and end their snapshot transfers, which would keep the logs from being compacted.

#include "runtime/config_file/live_rate.hpp"
#include "runtime/core/token_bucket.hpp"
#include "runtime/ports/clock.hpp"

#include <cstdint>

namespace understudy {

class transfer_budget {
 public:
  /// The bucket holds the bytes of this period.
  static constexpr duration burst = std::chrono::milliseconds{100};

  explicit transfer_budget(live_rate rate) : rate_(std::move(rate)) {}

  /// Returns the time at which the bytes sent so far are paid for. May be in the past.
  time_point available_at() const { return bucket_.available_at(); }

  /// Records that the node has sent `bytes` for a move at the time `now`.
  void consume(std::size_t bytes, time_point now) { bucket_.consume(rate_.time_for(bytes), now); }

 private:
  live_rate rate_;
  token_bucket bucket_{burst};
};

}  // namespace understudy
