#pragma once
/// The bounded send queue for one peer. Any thread may queue frames, and the event loop drains the
/// queue. A frame counts against the byte limit until the kernel has accepted the frame, so a peer
/// that stops reading cannot consume more memory.
///
/// Heartbeat frames and Leave frames (shutdown announcements) overtake all other frames and are
/// exempt from the byte limit, because a full queue must not make this node appear dead. At most 16
/// such frames are queued.
///
/// The queued bytes count in the node's memory account, which may lower the limit.

#include <understudy/error.hpp>

#include "runtime/live/net/links/frame_stager.hpp"
#include "runtime/node/limits/memory_account.hpp"

#include <deque>
#include <mutex>
#include <utility>

namespace understudy {

class send_queue {
 public:
  send_queue(std::size_t bytes_max, std::shared_ptr<memory_account> account)
      : bytes_max_(bytes_max), inflight_(std::move(account), memory_use::links) {}

  /// Queues `f`. Returns errc::none on success, errc::unreachable if the send queue is closed, and
  /// errc::overloaded if the send queue is full.
  errc push(const frame& f);

  // Starts accepting frames. This function and the next three are called by the event loop.
  void open();
  /// Discards the queued frames. push() returns errc::unreachable until the next open().
  void close();
  /// Moves all queued frames to `stager`.
  void drain_into(frame_stager& stager);
  /// Records that the kernel has accepted `bytes` bytes for sending, so that these bytes no longer
  /// count against the send queue's size limit. The accounting is approximate.
  void on_written(std::size_t bytes);

  std::size_t inflight_bytes() const;

 private:
  bool admit(std::size_t bytes);

  const std::size_t bytes_max_;
  mutable std::mutex mutex_;
  bool open_ = false;
  memory_claim inflight_;
  std::size_t reserve_used_ = 0;  ///< The bytes of small frames beyond the account's limit.
  std::deque<frame> queued_;
  std::deque<frame> urgent_;
};

}  // namespace understudy
