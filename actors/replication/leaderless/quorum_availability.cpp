#include "actors/replication/leaderless/quorum_availability.hpp"

#include "actors/replication/multi_writer/reporting.hpp"
#include "actors/replication/multi_writer/requests/request_executor.hpp"

#include <algorithm>
#include <utility>

namespace understudy::leaderless {

void quorum_availability::update(const multi_writer::replication_progress& progress,
                                 const std::function<bool(node_id)>& is_suspected, time_point now) {
  if (!std::ranges::equal(peers_, progress.peers, {}, &peer_availability::node,
                          &multi_writer::peer_progress::node)) {
    // A new assignment keeps the state of the replicas that stay.
    std::vector<peer_availability> next;
    for (const auto& each : progress.peers) {
      const auto known = std::ranges::find(peers_, each.node, &peer_availability::node);
      next.push_back(known != peers_.end() ? *known : peer_availability{each.node});
    }
    peers_ = std::move(next);
  }

  // Each change starts a grace period, in which the peer is still expected.
  for (std::size_t i = 0; i < peers_.size(); ++i) {
    const auto& reported = progress.peers[i];
    auto& known = peers_[i];
    const bool reachable = reported.reachable && !is_suspected(reported.node);
    const bool serves = reachable && reported.serving;
    const bool changed = reachable != known.reachable || serves != known.available;
    known = {.node = reported.node,
             .reachable = reachable,
             .available = serves,
             .disk_full = reported.disk_full,
             .reserve_exhausted = reported.reserve_exhausted,
             .changed_at = changed ? now : known.changed_at};
  }
}

void quorum_availability::restart_grace(time_point now) {
  for (auto& each : peers_)
    if (each.reachable) each.changed_at = now;
}

std::size_t quorum_availability::available() const {
  const auto peers = std::ranges::count(peers_, true, &peer_availability::available);
  return 1 + static_cast<std::size_t>(peers);  // The local replica always counts.
}

std::size_t quorum_availability::expected(time_point now) const {
  const auto is_expected = [&](const peer_availability& each) {
    const bool is_in_grace = each.changed_at && now - *each.changed_at < grace_;
    return each.available || is_in_grace;
  };
  return 1 + static_cast<std::size_t>(std::ranges::count_if(peers_, is_expected));
}

/// Like available(), but leaves out the peers for which the flag `problem` is set.
std::size_t quorum_availability::count_available_without(bool peer_availability::*problem) const {
  return 1 + static_cast<std::size_t>(std::ranges::count_if(
                 peers_, [&](const auto& each) { return each.available && !(each.*problem); }));
}

rejection quorum_availability::too_few(std::size_t needed, std::size_t reached) const {
  return {message::Reason::UNREACHABLE,
          multi_writer::quorum_unavailable_text(needed, peers_.size() + 1, reached)};
}

std::optional<rejection> quorum_availability::check_write(std::size_t copies,
                                                          bool only_deletes) const {
  if (available() < copies) return too_few(copies, available());
  if (count_available_without(&peer_availability::disk_full) >= copies) return std::nullopt;

  // Too many disks are full. Deletes may use the reserve, because they are the way to free space.
  const bool deletes_work =
      count_available_without(&peer_availability::reserve_exhausted) >= copies;
  if (only_deletes && deletes_work) return std::nullopt;
  return multi_writer::disk_full_rejection("the disks of too many nodes", deletes_work);
}

}  // namespace understudy::leaderless
