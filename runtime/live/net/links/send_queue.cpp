#include "runtime/live/net/links/send_queue.hpp"

#include "messages/wire.hpp"

#include <algorithm>
#include <utility>

#include "messages/link.capnp.h"

namespace understudy {

namespace {

/// The number of heartbeats and leave messages that may wait for one peer.
constexpr std::size_t urgent_max = 16;

bool is_urgent(const frame& f) {
  return f.type() == capnp::typeId<message::Heartbeat>() ||
         f.type() == capnp::typeId<message::Leave>();
}

}  // namespace

/// Returns true if a frame of `bytes` may be queued. May count it against the reserve.
///
/// One slow peer must not take the memory of all others. So a peer may queue frames only while it
/// holds less than the largest of three allowances:
/// 1. Half of the memory that the other peers and buffers leave. Any number of slow peers then fit.
/// 2. Half of what the other peers leave of the *windows*, a quarter of the bound for all links.
///    Replication thus goes on, however scarce memory is.
/// 3. A small fixed amount, the *reserve*.
///
/// The new frame itself does not count, so a frame of any size up to `bytes_max_` passes once the
/// queue has drained. Beyond the allowances, small frames such as votes may use the reserve once
/// more. Each written byte refills it.
bool send_queue::admit(std::size_t bytes) {
  constexpr std::size_t small_frame_bytes_max = 4u << 10;
  const auto own = inflight_.bytes();
  if (own + bytes > bytes_max_) return false;

  // Admit the frame while this peer holds less than the largest of its three allowances.
  const auto& account = inflight_.account();
  const auto windows = inflight_.bound() / 4;
  const auto windows_left = windows - std::min(windows, account.held(memory_use::links) - own);
  const auto reserve = account.guaranteed() / 4;
  if (own < std::max({inflight_.limit() / 2, windows_left / 2, reserve})) return true;

  // Beyond the allowances, only small frames pass.
  if (bytes > small_frame_bytes_max || reserve_used_ >= reserve) return false;
  reserve_used_ += bytes;
  return true;
}

errc send_queue::push(const frame& f) {
  const auto size = f.size() + wire_header_bytes;
  const bool has_priority = is_urgent(f);
  std::lock_guard lock{mutex_};
  if (!open_) return errc::unreachable;

  // A full queue must not make this node appear dead, so urgent frames are limited only in number.
  const bool has_room = has_priority ? urgent_.size() < urgent_max : admit(size);
  if (!has_room) return errc::overloaded;

  inflight_.add(size);
  auto& queue = has_priority ? urgent_ : queued_;
  queue.push_back(f);
  return errc::none;
}

void send_queue::open() {
  std::lock_guard lock{mutex_};
  open_ = true;
}

void send_queue::close() {
  // Declared before the lock, so that the frames are freed after unlocking.
  std::deque<frame> dropped;
  std::deque<frame> dropped_urgent;
  std::lock_guard lock{mutex_};
  open_ = false;
  inflight_.set(0);
  reserve_used_ = 0;
  dropped.swap(queued_);
  dropped_urgent.swap(urgent_);
}

void send_queue::drain_into(frame_stager& stager) {
  std::lock_guard lock{mutex_};
  for (auto& each : queued_) stager.add(std::move(each));
  queued_.clear();

  // Each urgent frame goes to the front, so adding them in reverse keeps their order.
  std::for_each(urgent_.rbegin(), urgent_.rend(),
                [&stager](frame& each) { stager.add_urgent(std::move(each)); });
  urgent_.clear();
}

void send_queue::on_written(std::size_t bytes) {
  std::lock_guard lock{mutex_};
  inflight_.remove(std::min(bytes, inflight_.bytes()));
  reserve_used_ -= std::min(bytes, reserve_used_);
}

std::size_t send_queue::inflight_bytes() const {
  std::lock_guard lock{mutex_};
  return inflight_.bytes();
}

}  // namespace understudy
