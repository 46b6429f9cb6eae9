#include "actors/leaderless/forwarding_buffer.hpp"

#include <utility>

namespace understudy::leaderless {

namespace {

using namespace std::chrono_literals;

constexpr duration held_for = 100ms;
constexpr duration insists_for = 2s;

}  // namespace

bool forwarding_buffer::hold(const frame& request, const sender& from, time_point now) {
  if (left_.contains(from.node)) return true;
  if (const auto at = insist_until_.find(from.node);
      at != insist_until_.end() && now < at->second) {
    at->second = now + insists_for;
    return false;
  }
  if (bytes_ + request.size() > bytes_max_) return true;
  bytes_ += request.size();
  held_.push_back({request, from, now});
  return true;
}

void forwarding_buffer::on_node_switched_away(node_id node) {
  left_.insert(node);
  insist_until_.erase(node);
  for (const auto& each : held_)
    if (each.from.node == node) bytes_ -= each.request.size();
  std::erase_if(held_, [node](const held_request& each) { return each.from.node == node; });
}

forwarding_buffer::held_request forwarding_buffer::pop_due(time_point now, bool any) {
  const bool over = !held_.empty() && now - held_.front().since >= held_for;
  if (held_.empty() || (!over && !any)) return {};
  auto first = std::move(held_.front());
  held_.pop_front();
  bytes_ -= first.request.size();
  if (over && !any) insist_until_[first.from.node] = now + insists_for;
  return first;
}

}  // namespace understudy::leaderless
