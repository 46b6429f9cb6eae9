#include "actors/replication/multi_writer/log_exchange/renewal_horizons.hpp"

#include <algorithm>
#include <utility>

namespace understudy::multi_writer {

void renewal_horizons::tick() {
  time_ms_ = node_.cluster_time_ms();
  std::erase_if(tracked_, [this](const auto& each) { return !peers_.index_of(each.first); });

  for (const auto& each : peers_.all()) {
    // This replica may have sent the peer any of its records before the start.
    const tracked_peer first{.shared_until_ms = store_.records().latest_timestamp().ms()};
    auto& known = tracked_.try_emplace(each.id, first).first->second;
    advance(known, each);
  }

  // Another replica may have shared later versions with a peer than this one has.
  for (const auto& reporter : peers_.all()) {
    for (const auto& [node, horizon] : reporter.horizons.of_peers) {
      const auto known = tracked_.find(node);
      if (known == tracked_.end()) continue;
      known->second.shared_until_ms =
          std::max(known->second.shared_until_ms, horizon.shared_until_ms);
    }
  }
}

/// Advances the horizon of one peer. Under load, this replica never has all entries of the peer at
/// one moment. It therefore takes a sample of the peer's vector and time, and adopts that time once
/// the sampled entries have been applied.
void renewal_horizons::advance(tracked_peer& known, const peer_state& remote) const {
  const auto& records = store_.records();
  known.shared_until_ms = shared_until_ms(known, remote);
  known.was_reachable = peers_.is_reachable(remote);

  if (known.pending && records.applied().covers(known.pending->entries)) {
    known.reached = std::move(known.pending->report);
    known.pending.reset();
  }

  // The entries of an earlier incarnation may no longer exist anywhere.
  if (known.pending && known.pending->incarnation != remote.incarnation) known.pending.reset();

  // Take the next sample once the previous one is settled.
  if (known.pending || !remote.vector_known_since) return;
  if (records.applied().covers(remote.applied_vector))
    known.reached = remote.horizons;
  else
    known.pending = sample{remote.incarnation, remote.applied_vector, remote.horizons};
}

/// Returns the timestamp of the newest version that the peer may have received. While the peer is
/// in touch, that is the newest local one. The same holds at the moment when it becomes
/// unreachable, because this replica cannot know whether the last entries have arrived.
std::int64_t renewal_horizons::shared_until_ms(const tracked_peer& known,
                                               const peer_state& remote) const {
  const bool is_sharing =
      peers_.is_in_touch(remote) || (known.was_reachable && !peers_.is_reachable(remote));
  return std::max(known.shared_until_ms, is_sharing ? store_.records().latest_timestamp().ms() : 0);
}

/// Passes on only the times that the peers themselves have reported. A time from a clock that was
/// ahead would otherwise circulate forever.
void renewal_horizons::fill_status(message::SyncStatus::Builder status, node_id receiver) const {
  status.setTimeMillis(time_ms_);
  auto list =
      status.initHorizons(static_cast<unsigned>(tracked_.size() - tracked_.count(receiver)));
  unsigned count = 0;
  for (const auto& [node, known] : tracked_) {
    if (node == receiver) continue;
    auto horizon = list[count];
    horizon.setNode(node.value);
    horizon.setSynchronizedMillis(known.reached.time_ms);
    horizon.setSharedUntilMillis(known.shared_until_ms);
    ++count;
  }
}

std::vector<crdt::peer_horizon> renewal_horizons::all() const {
  std::vector<crdt::peer_horizon> found;
  for (const auto& each : peers_.all())
    if (each.role != replica_role::joining) found.push_back(horizon_of(each));
  return found;
}

crdt::peer_horizon renewal_horizons::horizon_of(const peer_state& remote) const {
  // Of a peer that has only just appeared, assume the worst: it may have renewed any record.
  const auto known = tracked_.find(remote.id);
  if (known == tracked_.end())
    return {.synchronized_ms = 0, .shared_until_ms = store_.records().latest_timestamp().ms()};
  crdt::peer_horizon horizon{known->second.reached.time_ms, shared_until_ms(known->second, remote)};
  if (peers_.is_in_touch(remote)) return horizon;

  // The peer's renewals may still arrive through others. Their reports count once their own entries
  // are applied here.
  for (const auto& [reporter, other] : tracked_)
    for (const auto& [node, reported] : other.reached.of_peers)
      if (node == remote.id)
        horizon.synchronized_ms = std::max(horizon.synchronized_ms, reported.synchronized_ms);
  return horizon;
}

}  // namespace understudy::multi_writer
