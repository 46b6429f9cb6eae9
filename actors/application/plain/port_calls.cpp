#include "actors/application/plain/port_calls.hpp"

#include <algorithm>
#include <utility>

namespace understudy::detail {

/// Returns true if an address that holds `own` of the `used` permits may take more. It may hold up
/// to three times as many as are free (a dynamic threshold, as in user_shares), so a single address
/// can fill at most three quarters.
static bool is_below_port_share(std::size_t own, std::size_t used, std::size_t permits) {
  return used < permits && own < 3 * (permits - used);
}

bool port_calls::has_room(const std::string& address) const {
  return is_below_port_share(held_by(address), used_room_, room_max);
}

port_calls::ticket port_calls::add_call(const std::string& address, std::size_t bytes) {
  constexpr std::size_t bytes_per_call = 16u << 10;
  if (!is_below_port_share(held_by(address), total_, pending_max)) return nullptr;
  return occupy(address, 1 + bytes / bytes_per_call);
}

void port_calls::await_turn(const std::string& address, std::function<void(ticket)> on_turn) {
  auto& queue = waiting_[address];
  if (queue.empty()) order_.push_back(address);
  queue.push_back(std::move(on_turn));
}

void port_calls::grant_turns() {
  // Free the room of the tickets that have been destroyed since the last time.
  for (const auto& [address, calls] : std::exchange(released_, {}))
    set_held(address, held_by(address) - calls);
  // An address without room keeps its place, and so goes first once it has room again.
  for (std::size_t next = 0; next < order_.size() && used_room_ < room_max;) {
    const auto address = order_[next];
    if (!has_room(address)) {
      ++next;
      continue;
    }
    // The address gets one turn, and goes to the back if more of its connections wait.
    order_.erase(order_.begin() + static_cast<std::ptrdiff_t>(next));
    auto& queue = waiting_[address];
    queue.front()(occupy(address, turn_calls));
    queue.pop_front();
    if (queue.empty())
      waiting_.erase(address);
    else
      order_.push_back(address);
  }
}

std::size_t port_calls::held_by(const std::string& address) const {
  const auto found = held_.find(address);
  return found == held_.end() ? 0 : found->second;
}

void port_calls::set_held(const std::string& address, std::size_t calls) {
  // Timers and callbacks can make calls without room, and so take an address beyond its share. The
  // excess does not count as used room, or it would shut the other addresses out.
  constexpr auto share_max = room_max / 4 * 3;
  const auto before = std::exchange(held_[address], calls);
  total_ = total_ - before + calls;
  used_room_ = used_room_ - std::min(before, share_max) + std::min(calls, share_max);
  if (calls == 0) held_.erase(address);
}

port_calls::ticket port_calls::occupy(const std::string& address, std::size_t calls) {
  set_held(address, held_by(address) + calls);
  // The ticket's deleter only notes the release. The first one since grant_turns() schedules the
  // next run.
  const auto release = [weak = weak_from_this(), address, calls](void*) {
    const auto port = weak.lock();
    if (!port) return;
    if (port->released_.empty()) port->on_release_();
    port->released_[address] += calls;
  };
  return {this, release};
}

}  // namespace understudy::detail
