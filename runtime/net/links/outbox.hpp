#pragma once
/// Frames on their way to one peer: queued by any thread, taken by the loop. Bounded by bytes,
/// counted until the kernel has them, so that a peer that does not read costs no more.
///
/// Heartbeats overtake everything and are never refused for lack of room (there are at most a
/// few): a full queue must not make this node look dead.

#include <understudy/error.hpp>

#include "runtime/net/links/frame_stager.hpp"

#include <deque>
#include <mutex>

namespace understudy {

class outbox {
 public:
  explicit outbox(std::size_t bytes_max) : bytes_max_(bytes_max) {}

  errc push(const frame& f);

  // -- the loop's side
  void open();
  /// Drops what is queued; from now on push answers unreachable.
  void close();
  /// Moves what is queued there.
  void drain_into(frame_stager& stager);
  /// The kernel has taken about so many bytes.
  void on_written(std::size_t bytes);

  std::size_t inflight_bytes() const;

 private:
  const std::size_t bytes_max_;
  mutable std::mutex mutex_;
  bool open_ = false;
  std::size_t inflight_bytes_ = 0;
  std::deque<frame> queued_;
  std::deque<frame> urgent_;
};

}  // namespace understudy
