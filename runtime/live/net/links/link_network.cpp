#include "runtime/live/net/links/link_network.hpp"

#include "runtime/caf/post.hpp"

namespace understudy {

link_network::link_network(const node_context& self, const link_config& limits)
    : account_(memory_account_of(&self)),
      bytes_max_(limits.max_inflight),
      frame_max_(limits.max_frame) {
  for (const auto& node : self.nodes())
    if (node.id != self.id)
      send_queues_.emplace(node.id, std::make_unique<send_queue>(bytes_max_, account_));
}

send_queue* link_network::find(node_id node) const {
  // The map of the configured nodes never changes, so the usual case takes no lock.
  auto it = send_queues_.find(node);
  if (it != send_queues_.end()) return it->second.get();

  std::lock_guard lock{mutex_};
  it = discovered_.find(node);
  return it == discovered_.end() ? nullptr : it->second.get();
}

send_queue* link_network::add(node_id node) {
  if (auto* existing = find(node)) return existing;
  std::lock_guard lock{mutex_};
  return discovered_.emplace(node, std::make_unique<send_queue>(bytes_max_, account_))
      .first->second.get();
}

std::string link_network::dial_error(node_id to) const {
  std::lock_guard lock{mutex_};
  const auto it = dial_errors_.find(to);
  return it == dial_errors_.end() ? std::string{} : it->second;
}

void link_network::set_dial_error(node_id to, std::string error) {
  std::lock_guard lock{mutex_};
  dial_errors_[to] = std::move(error);
}

errc link_network::send(node_id to, const frame& f) {
  auto* out = find(to);
  if (out == nullptr) return errc::unreachable;

  // The peer would close the connection on an oversized frame, which would also lose the other
  // queued frames.
  if (f.size() > frame_max_) return errc::overloaded;
  if (auto error = out->push(f); error != errc::none) return error;

  // Wake the broker only once for all frames that are queued before it runs.
  if (!flush_pending_.exchange(true)) post(broker_, link_flush{});
  return errc::none;
}

}  // namespace understudy
