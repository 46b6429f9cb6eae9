#pragma once
/// Flow control for snapshot transfers. This module does no I/O.
///
/// No fixed window fits all links. A small window leaves a long link idle, and a large window
/// queues seconds of data on a narrow link, ahead of heartbeats and writes. The window therefore
/// follows the measured bandwidth-delay product, as in BBR (Cardwell et al. 2016): it is the number
/// of bytes acknowledged within the last one and a half round trips. The extra half makes the
/// window grow until the link is full.

#include "runtime/node/limits/memory_account.hpp"
#include "runtime/ports/clock.hpp"

#include <deque>

namespace understudy {

class transfer_window {
 public:
  /// Returns true if another chunk may follow `inflight_bytes`. One chunk is always allowed.
  bool is_open(std::size_t inflight_bytes) const;
  /// Records that a chunk of `bytes`, or a probe of 0 bytes, was acknowledged at the time `now`.
  void on_acknowledged(std::size_t bytes, time_point sent_at, time_point now);
  /// Starts again with one chunk.
  void on_loss();

 private:
  struct delivery {
    time_point at;
    std::size_t bytes;
  };

  duration round_trip_min_ = duration::max();
  std::deque<delivery> recent_;
  std::size_t bytes_ = 0;
};

/// Returns true if a transfer whose chunks are counted in `claim` may hold another chunk. Each
/// transfer may hold one chunk. Further chunks leave half of the links' memory to other frames.
bool has_room_for_chunk(const memory_claim& claim);

}  // namespace understudy
