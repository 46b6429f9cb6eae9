#include "runtime/net/links/send_queue.hpp"

#include "messages/wire.hpp"

#include <algorithm>
#include <utility>

#include "messages/link.capnp.h"

namespace understudy {

namespace {

constexpr std::size_t urgent_max = 16;

bool is_urgent(const frame& f) {
  return f.type() == capnp::typeId<message::Heartbeat>() ||
         f.type() == capnp::typeId<message::Leave>();
}

}  // namespace

/// A slow peer gets half of what the account has left, so that the other buffers keep working, and
/// each peer keeps room for a replication window. The last frame may overshoot, so a frame of any
/// size passes once the queue has drained. The account never refuses a small frame, such as a vote.
bool send_queue::has_room(std::size_t bytes) const {
  constexpr std::size_t small_frame_bytes_max = 4u << 10;
  if (inflight_.bytes() + bytes > bytes_max_) return false;
  return bytes <= small_frame_bytes_max ||
         inflight_.bytes() < std::max(inflight_.limit() / 2, inflight_.bound() / 8);
}

errc send_queue::push(const frame& f) {
  const auto size = f.size() + wire_header_bytes;
  const bool has_priority = is_urgent(f);
  std::lock_guard lock{mutex_};
  if (!open_) return errc::unreachable;
  if (has_priority ? urgent_.size() >= urgent_max : !has_room(size)) return errc::overloaded;
  inflight_.add(size);
  (has_priority ? urgent_ : queued_).push_back(f);
  return errc::none;
}

void send_queue::open() {
  std::lock_guard lock{mutex_};
  open_ = true;
}

void send_queue::close() {
  // Declared before the lock, so that the frames are freed after unlocking.
  std::deque<frame> dropped[2];
  std::lock_guard lock{mutex_};
  open_ = false;
  inflight_.set(0);
  dropped[0].swap(queued_);
  dropped[1].swap(urgent_);
}

void send_queue::drain_into(frame_stager& stager) {
  std::deque<frame> queued;
  std::deque<frame> urgent;
  {
    std::lock_guard lock{mutex_};
    queued.swap(queued_);
    urgent.swap(urgent_);
  }
  for (auto& each : queued) stager.add(std::move(each));
  std::for_each(urgent.rbegin(), urgent.rend(),
                [&stager](frame& each) { stager.add_urgent(std::move(each)); });
}

void send_queue::on_written(std::size_t bytes) {
  std::lock_guard lock{mutex_};
  inflight_.remove(std::min(bytes, inflight_.bytes()));
}

std::size_t send_queue::inflight_bytes() const {
  std::lock_guard lock{mutex_};
  return inflight_.bytes();
}

}  // namespace understudy
