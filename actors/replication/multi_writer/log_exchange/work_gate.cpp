// The gate keeps one state for each peer, and is open if no peer holds it closed:
//
// | state       | holds the gate closed     | next state                                      |
// |-------------|---------------------------|-------------------------------------------------|
// | lost        | while awaited, or ahead   | catching_up, when the peer answers a heartbeat  |
// | catching_up | yes                       | current, when the peer's entries are applied    |
// | current     | no                        | lagging, if its entries stop arriving           |
// | lagging     | yes                       | catching_up, when the overdue entries arrive    |
//
// Silence or a restart of the peer, and a pause of this process, lead from any state to `lost`.
#include "actors/replication/multi_writer/log_exchange/work_gate.hpp"

#include <algorithm>
#include <utility>

namespace understudy::multi_writer {

work_gate::work_gate(const node_context& node, const store& local_store, const peer_table& peers,
                     const heartbeat_history& history)
    : node_(node),
      store_(local_store),
      peers_(peers),
      history_(history),
      checked_at_(now()),
      checked_at_ms_(node.cluster_time_ms()) {
  for (const auto& each : peers.all()) lose(contacts_[each.id], silent_peer_wait_max);
}

bool work_gate::check() {
  std::erase_if(contacts_, [this](const auto& each) { return !peers_.index_of(each.first); });
  detect_pause();

  // Visit every peer, even if one already keeps the gate closed, so that all contacts advance.
  bool is_open = true;
  for (const auto& each : peers_.all()) {
    if (each.role == replica_role::joining) continue;
    if (peers_.is_busy(each)) on_peer_occupied(each.id);
    is_open &= update(contacts_[each.id], each);
  }
  return is_open;
}

/// A peer that is loading is not cut off, and may have newer entries. Suppose that all nodes
/// restart. Node a has been off for long, and loads its short log at once. Nodes b and c need a
/// minute for theirs. If node a stopped waiting for them, it would start work on its outdated
/// records.
void work_gate::on_peer_occupied(node_id peer) {
  const auto found = contacts_.find(peer);
  if (found == contacts_.end()) return;
  auto& known = found->second;
  if (now() < known.awaited_until && now() - known.lost_at < loading_peer_wait_max)
    known.awaited_until = now() + silent_peer_wait_max;
}

/// Treats all peers as lost if this process has been paused since the last check.
///
/// The monotonic clock of a frozen virtual machine may stand still, so a leap of the cluster time
/// also counts as a pause.
void work_gate::detect_pause() {
  // A pause is the time by which this check is later than expected, on either clock.
  const auto time_ms = node_.cluster_time_ms();
  const auto leap_ms = time_ms - std::exchange(checked_at_ms_, time_ms);
  const std::chrono::milliseconds leap{std::clamp<std::int64_t>(leap_ms, 0, INT32_MAX)};
  const auto elapsed = now() - std::exchange(checked_at_, now());
  const auto pause = std::max<duration>(elapsed, leap) - check_interval_;
  if (pause <= contact_timeout(node_.timing)) return;

  // Short pauses in quick succession are slow handlers. If each of them closed the gate, a busy
  // node would never fire a timer.
  const auto handler_max = node_.timing.request_timeout;
  const bool is_repeated = paused_at_ > now() - elapsed - handler_max;
  paused_at_ = now();
  if (is_repeated && pause <= handler_max) return;

  // A long pause may have broken the links. After a short one, the peers answer at once.
  const auto wait = std::min(pause + peers_.answer_timeout(), silent_peer_wait_max);
  for (auto& [id, known] : contacts_) lose(known, wait);
}

/// Marks the peer as lost, and keeps the gate closed for `wait` unless the peer returns sooner.
///
/// If entries of the peer are known to be missing, the full `silent_peer_wait_max` applies. A link
/// that fails briefly during the catch-up would otherwise open the gate.
void work_gate::lose(peer_contact& known, duration wait) const {
  if (known.state == contact::catching_up || known.state == contact::lagging)
    wait = silent_peer_wait_max;
  known.state = contact::lost;
  known.lost_at = now();
  known.fresh_heartbeat = history_.number() + 1;
  known.awaited_until = std::max(known.awaited_until, now() + wait);
}

/// Advances the contact with one peer. Returns false if that peer keeps the gate closed.
bool work_gate::update(peer_contact& known, const peer_state& remote) const {
  // A restart and a silence both end the contact.
  if (known.incarnation != remote.incarnation) {
    known.incarnation = remote.incarnation;
    lose(known, /*wait=*/{});
    known.fresh_heartbeat = 1;  // A new incarnation has no old messages on their way.
  }
  const bool is_in_touch = peers_.is_in_touch(remote);
  if (!is_in_touch && known.state != contact::lost) lose(known, /*wait=*/{});

  // The peer is back once it answers a heartbeat from after the loss. An older status may have been
  // waiting in a socket, and says nothing about the present.
  if (is_in_touch && known.state == contact::lost &&
      remote.acked_heartbeat >= known.fresh_heartbeat) {
    known.state = contact::catching_up;
    known.target = remote.durable_vector;
    known.awaited_until = {};
  }

  // A lost peer holds the gate while it is awaited, or while it shows entries that are missing
  // here.
  if (known.state == contact::lost) {
    const bool is_awaited = now() < known.awaited_until;
    const bool is_ahead = is_in_touch && !store_.records().applied().covers(remote.durable_vector);
    return !is_awaited && !is_ahead;
  }

  follow_entries(known, remote);
  return known.state == contact::current;
}

/// Checks by samples of the peer's vector that its entries keep arriving.
void work_gate::follow_entries(peer_contact& known, const peer_state& remote) const {
  const auto& applied = store_.records().applied();
  const bool has_returned = known.state == contact::lagging && applied.covers(known.target);
  // A replica with a full disk receives no entries, and so returns only once it has space.
  if (has_returned || store_.log().is_full()) {
    known.state = contact::catching_up;
    known.target = remote.durable_vector;
  }

  // Each sample that arrives is replaced by a new one. A sample that does not arrive in time, or
  // only with a snapshot, closes the gate.
  if (applied.covers(known.target)) {
    known.state = contact::current;
    known.target = remote.durable_vector;
    known.sampled_at = now();
  } else if (known.state == contact::current &&
             (remote.snapshot_offered_at || now() - known.sampled_at > peers_.answer_timeout())) {
    known.state = contact::lagging;
  }
}

}  // namespace understudy::multi_writer
