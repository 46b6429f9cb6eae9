#include "runtime/live/net/http/socket_events.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <climits>
#include <span>
#include <sys/epoll.h>
#include <system_error>
#include <utility>

namespace understudy {

socket_events::socket_events() : epoll_(::epoll_create1(EPOLL_CLOEXEC)) {
  if (!epoll_) throw std::system_error{errno, std::generic_category(), "cannot watch sockets"};
  now_ = std::chrono::steady_clock::now();
}

void socket_events::poll(time_point until) {
  std::array<epoll_event, events_per_poll_max> buffer;
  const int count = ::epoll_wait(epoll_.get(), buffer.data(), events_per_poll_max, wait_ms(until));
  now_ = std::chrono::steady_clock::now();

  // The count is negative if a signal has interrupted the wait.
  for (const auto& each : std::span{buffer.data(), static_cast<std::size_t>(std::max(count, 0))})
    static_cast<watch*>(each.data.ptr)->on_events_(each.events);

  while (!alarms_.empty() && alarms_.begin()->first <= now_) {
    auto& due = *alarms_.begin()->second;
    due.cancel_alarm();
    due.wake();
  }
}

int socket_events::wait_ms(time_point until) const {
  if (has_turns() || until <= now_) return 0;
  if (!alarms_.empty()) until = std::min(until, alarms_.begin()->first);

  // The turns since the last poll have taken time, so read the clock anew.
  const auto rest =
      std::chrono::ceil<std::chrono::milliseconds>(until - std::chrono::steady_clock::now());
  return static_cast<int>(std::clamp<std::int64_t>(rest.count(), 0, INT_MAX));
}

void socket_events::run_next_turn() {
  auto& next = *woken_.front();
  resting_.splice(resting_.end(), woken_, next.place_);
  next.is_woken_ = false;
  next.on_turn_();
}

socket_events::watch::watch(socket_events& events, int descriptor,
                            std::function<void(std::uint32_t)> on_events,
                            std::function<void()> on_turn)
    : events_(events),
      descriptor_(descriptor),
      on_events_(std::move(on_events)),
      on_turn_(std::move(on_turn)),
      place_(events.resting_.insert(events.resting_.end(), this)),
      alarm_(events.alarms_.end()) {
  epoll_event wanted{EPOLLIN | EPOLLRDHUP | EPOLLOUT | EPOLLET, {.ptr = this}};
  if (::epoll_ctl(events_.epoll_.get(), EPOLL_CTL_ADD, descriptor_, &wanted) == 0) return;
  const int error = errno;
  events_.resting_.erase(place_);
  throw std::system_error{error, std::generic_category(), "cannot watch a socket"};
}

socket_events::watch::~watch() {
  // Closing the descriptor would not end its events while a forked process has a copy of it.
  (void)::epoll_ctl(events_.epoll_.get(), EPOLL_CTL_DEL, descriptor_, nullptr);
  cancel_alarm();
  auto& own_list = is_woken_ ? events_.woken_ : events_.resting_;
  own_list.erase(place_);
}

void socket_events::watch::wake() {
  if (std::exchange(is_woken_, true)) return;
  events_.woken_.splice(events_.woken_.end(), events_.resting_, place_);
}

void socket_events::watch::wake_by(time_point time) {
  const auto alarm_at = alarm_ == events_.alarms_.end() ? time_point::max() : alarm_->first;
  if (time >= alarm_at) return;
  cancel_alarm();
  alarm_ = events_.alarms_.emplace(time, this);
}

void socket_events::watch::cancel_alarm() {
  if (alarm_ != events_.alarms_.end()) events_.alarms_.erase(alarm_);
  alarm_ = events_.alarms_.end();
}

}  // namespace understudy
