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

errc send_queue::push(const frame& f) {
  const auto size = f.size() + wire_header_bytes;
  const bool has_priority = is_urgent(f);
  std::lock_guard lock{mutex_};
  if (!open_) return errc::unreachable;
  if (has_priority ? urgent_.size() >= urgent_max : inflight_bytes_ + size > bytes_max_)
    return errc::overloaded;
  inflight_bytes_ += size;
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
  inflight_bytes_ = 0;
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
  inflight_bytes_ -= std::min(bytes, inflight_bytes_);
}

std::size_t send_queue::inflight_bytes() const {
  std::lock_guard lock{mutex_};
  return inflight_bytes_;
}

}  // namespace understudy
