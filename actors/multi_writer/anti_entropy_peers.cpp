// What a replica knows of the others, from what each says that it has.
#include "actors/multi_writer/anti_entropy.hpp"
#include "messages/text.hpp"
#include "runtime/mutants.hpp"

#include <algorithm>
#include <utility>

namespace understudy::multi_writer {

namespace {

using namespace std::chrono_literals;

/// Then nobody else has given what is offered, and who offers knows what is here.
constexpr int offer_delay_heartbeats = 25;
/// Of one peer, that wait for its entries.
constexpr std::size_t pending_replies_max = 64;
constexpr std::size_t reserve_bytes = 8192;  ///< a small entry that frees some takes less

}  // namespace

std::vector<anti_entropy::peer_view> anti_entropy::peers() const {
  std::vector<peer_view> all;
  for (const auto& each : peers_) {
    const bool lacks = !each.durable_vector.covers(store_.records().applied());
    const auto since = std::max(each.replicated_until, opened_at_);
    all.push_back({each.id, is_reachable(each), lacks ? self_.now() - since : duration{0},
                   each.durable_vector});
  }
  return all;
}

std::size_t anti_entropy::lagging_peer_count(const crdt::dot& entry) const {
  return static_cast<std::size_t>(std::ranges::count_if(peers_, [&](const peer& each) {
    return is_reachable(each) && !each.durable_vector.covers(entry);
  }));
}

void anti_entropy::mark_unreachable(node_id node) {
  if (auto* peer = find(node)) peer->last_contact = peer->expected_at = {};
}

void anti_entropy::suspect(node_id node) {
  if (auto* peer = find(node)) peer->suspected = true;
}

void anti_entropy::expect_status(node_id node) {
  auto* peer = find(node);
  if (peer == nullptr) return;
  peer->suspected = false;
  peer->expected_at = self_.now();
}

bool anti_entropy::is_behind() const {
  return std::ranges::any_of(peers_, [this](const peer& each) {
    return each.serving && is_reachable(each) &&
           !store_.records().applied().covers(each.durable_vector);
  });
}

crdt::version_vector anti_entropy::reconnect_vector() const {
  crdt::version_vector all;
  for (const auto& each : peers_) all.merge(each.reconnect_vector);
  return all;
}

std::size_t anti_entropy::reachable_count() const {
  return static_cast<std::size_t>(
      std::ranges::count_if(peers_, [this](const peer& each) { return is_reachable(each); }));
}

std::size_t anti_entropy::serving_count() const {
  return static_cast<std::size_t>(std::ranges::count_if(peers_, [this](const peer& each) {
    return is_reachable(each) && each.serving && !each.rolled_back;
  }));
}

/// Some that are heard are so, and the others that are heard make no majority with this replica.
bool anti_entropy::blocks_quorum(bool peer::*condition) const {
  const auto count = static_cast<std::size_t>(std::ranges::count_if(
      peers_, [&](const peer& each) { return each.*condition && is_reachable(each); }));
  return count > 0 && reachable_count() + 1 - count < group_.majority();
}

std::uint64_t anti_entropy::start_round(bool all_replicas) {
  ++round_;
  if (!all_replicas && group_.read_lease) leases_.request(round_, self_.now());
  count_again_later();
  for (auto& each : peers_)
    if (!all_replicas && is_deferred(each))
      schedule_deferred_send();
    else
      send_status(each);
  return round_;
}

void anti_entropy::refresh_staleness() {
  if (heartbeat_history_.empty() ||
      self_.now() - heartbeat_history_.back().recorded_at >= heartbeats(1) / 4)
    record_heartbeat();
  (void)start_round(true);
}

std::size_t anti_entropy::reply_count(std::uint64_t round) const {
  if (mutant(bug::read_quorum_skipped)) return peers_.size();
  return static_cast<std::size_t>(std::ranges::count_if(peers_, [&](const peer& each) {
    const auto needed = mutant(bug::stale_round_reply_counted) ? 1 : round;
    return each.serving_round >= needed && each.serving && !each.rolled_back;
  }));
}

/// A peer that is not serving must also reply: the peer may start serving before the round arrives,
/// and may have executed requests before a restart.
bool anti_entropy::all_replied(std::uint64_t round) const {
  return std::ranges::all_of(peers_, [&](const peer& each) {
    const bool has_to_come = each.tail_settled && !mutant(bug::entries_of_restarted_ignored);
    const bool lives = (is_reachable(each) || is_recent(each.expected_at)) && !each.suspected;
    return !lives || (has_to_come ? each.completed_round : each.acked_round) >= round;
  });
}

/// Its answers count once all that it had then is here.
void anti_entropy::complete_rounds(peer& remote) {
  const auto& applied = store_.records().applied();
  while (!remote.pending_replies.empty()) {
    const auto& first = remote.pending_replies.front();
    if (!applied.covers(first.applied_vector) && !mutant(bug::quorum_reply_before_entries)) return;
    remote.completed_round = std::max(remote.completed_round, first.round);
    if (first.was_serving) {
      remote.serving_round = std::max(remote.serving_round, first.round);
      remote.leased_until = std::max(remote.leased_until, first.leased_until);
    }
    remote.pending_replies.pop_front();
  }
}

/// It has entries that this replica lacks, and that nobody makes any more who is heard. Of several
/// that have them the first is asked.
bool anti_entropy::should_pull_from(const peer& remote) const {
  const auto& applied = store_.records().applied();
  if (!remote.vector_known || !is_reachable(remote) || applied.covers(remote.durable_vector))
    return false;
  const auto missing = remote.durable_vector.difference(applied).dots();
  return std::ranges::any_of(missing, [&](const crdt::dot& last) {
    const auto can_supply = [&](const peer& each) {
      return is_reachable(each) && each.durable_vector[last.origin] > applied[last.origin];
    };
    return !is_reachable_origin(last.origin) &&
           &*std::ranges::find_if(peers_, can_supply) == &remote;
  });
}

/// Whoever makes its entries now gives them to everybody.
bool anti_entropy::is_reachable_origin(crdt::origin_id origin) const {
  return std::ranges::any_of(
      peers_, [&](const peer& each) { return each.origin == origin && is_reachable(each); });
}

/// What is not on its disk counts, too: a request that it has seen must not be executed again.
void anti_entropy::handle_round_fields(peer& from, message::SyncStatus::Reader status) {
  auto bytes = text_of(status.getUnsyncedVector());
  from.unsynced_vector = crdt::version_vector::decode(bytes).value_or(crdt::version_vector{});
  from.tail_settled = status.getTailSettled() || !group_.strict;
  // What it had answered before it took requests counts only now that it has said it again.
  if (!std::exchange(from.serving, status.getServing()) && from.serving) from.replied_round = 0;
  const auto round = status.getAckedIncarnation() == incarnation_ ? status.getAckedRound() : 0;
  from.acked_round = std::max(from.acked_round, round);
  if (from.vector_known && round > from.replied_round) {
    from.replied_round = round;
    if (from.pending_replies.size() == pending_replies_max) from.pending_replies.pop_back();
    const std::chrono::microseconds lease{status.getLeaseMicros()};
    from.pending_replies.push_back(
        {round, from.serving, leases_.expiry(round, lease), from.durable_vector});
    from.pending_replies.back().applied_vector.merge(from.unsynced_vector);
    complete_rounds(from);
    if (!from.pending_replies.empty())
      send_status(from);  // a client is waiting, so do not wait for the next heartbeat
  }
  if (status.getRound() <= from.round) return;
  from.round = status.getRound();
  from.granted = grants(from, status);
  send_status(from);
}

std::optional<std::vector<crdt::version_vector>> anti_entropy::peer_vectors() const {
  std::vector<crdt::version_vector> all;
  for (const auto& each : peers_) {
    if (!is_reachable(each) || !each.vector_known || !each.serving || each.acked_heartbeat == 0)
      return std::nullopt;
    all.push_back(each.durable_vector);
    all.back().merge(each.unsynced_vector);
  }
  return all;
}

void anti_entropy::relay_now() {
  for (auto& each : peers_) {
    each.requested_index = store_.log().last_index();
    send_missing_entries(each, each.relay_stream);
  }
}

/// Who lacks what it once had, because an older copy of its disk was put back, is told so: it may
/// be the only one of a majority that had a write. Once it says that its directory is as good as
/// new, it knows.
void anti_entropy::check_rollback(peer& remote, message::SyncStatus::Reader status) {
  remote.reports_rollback =
      status.getRollbackDetected() && status.getAckedIncarnation() == incarnation_;
  if (!remote.initialized) {
    remote.rolled_back = false;
    remote.previous_vector = {};
  } else if (status.getFullVector()) {
    if (remote.may_have_truncated) discount_truncated_tail(remote);
    remote.rolled_back = !remote.durable_vector.covers(remote.previous_vector);
  }
}

/// Excuses the peer for truncated entries that no replica has any more
/// (leaderless/divergent_tail.hpp). The peer may have advertised such entries as durable before
/// sending them, if they exceeded the send window.
void anti_entropy::discount_truncated_tail(peer& remote) {
  auto somewhere = store_.records().applied();
  for (const auto& each : peers_) {
    if (&each == &remote) continue;
    if (!each.vector_known || !is_reachable(each)) return;
    for (const auto* some : {&each.durable_vector, &each.unsynced_vector, &each.previous_vector})
      somewhere.merge(*some);
  }
  remote.previous_vector.intersect(somewhere);
}

bool anti_entropy::peer_detected_rollback() const {
  return std::ranges::any_of(
      peers_, [this](const peer& each) { return each.reports_rollback && is_reachable(each); });
}

void anti_entropy::send_status(peer& to) {
  to.uncounted = !counts_for(to);
  if (to.uncounted) count_again_later();
  const auto lease = to.granted ? leases_.length() : duration{0};
  const bool ack_requested =
      !to.vector_known || to.acked_heartbeat < status_changed_heartbeat_ || to.acked_round < round_;
  to.last_status_sent_at = self_.now();
  to.ack_requested = false;
  const auto base =
      std::ranges::find(heartbeat_history_, to.acked_heartbeat, &heartbeat_record::heartbeat);
  const bool full_vector = base == heartbeat_history_.end();
  std::string vector;
  const auto& on_disk =
      mutant(bug::unsynced_advertised) ? store_.records().applied() : store_.durable_vector();
  (full_vector ? on_disk : on_disk.difference(base->advertised_vector)).encode(vector);
  std::string received;
  if (group_.strict)
    store_.records().applied().difference(store_.durable_vector()).encode(received);
  (void)self_.send_frame<message::SyncStatus>(
      {to.id, self_.key()}, {},
      [&](message::SyncStatus::Builder status) {
        status.setIncarnation(incarnation_);
        status.setHeartbeat(heartbeat_);
        status.setAckedHeartbeat(to.vector_known ? to.heartbeat : 0);
        status.setAckedIncarnation(to.incarnation);
        status.setRound(round_);
        status.setAckedRound(to.round);
        status.setDurableVector(data_of(vector));
        status.setFullVector(full_vector);
        status.setInitialized(store_.is_initialized() || store_.is_uninitializing());
        status.setDiskFull(store_.log().is_full());
        status.setOffersSnapshot(should_offer_snapshot(to));
        status.setUnsyncedVector(data_of(received));
        status.setNeedsEntries(!to.pending_replies.empty() || should_pull_from(to));
        status.setRollbackDetected(to.rolled_back);
        status.setServing(serving_);
        status.setAckRequested(ack_requested);
        status.setOrigin(store_.origin().value);
        status.setPlacementHash(group_.placement_hash);
        status.setTailSettled(sending_);
        status.setReserveExhausted(!store_.has_room(reserve_bytes));
        status.setQuiescent(quiescent_);
        status.setSequence(++status_sequence_);
        status.setWantsLease(leases_.is_requested(round_));
        status.setLeaseMicros(static_cast<std::uint32_t>(lease / 1us));
        status.setUncounted(to.uncounted);
      },
      28 + (vector.size() + received.size()) / 8);
}

void anti_entropy::broadcast_status() {
  status_changed_heartbeat_ = heartbeat_ + 1;  // resend until a later heartbeat is acknowledged
  for (auto& each : peers_) send_status(each);
}

void anti_entropy::set_serving(bool serving) {
  if (std::exchange(serving_, serving) == serving) return;
  // The next owner must have these entries before it hears that it executes.
  if (group_.strict)
    for (auto& each : peers_) send_missing_entries(each, each.local_stream);
  broadcast_status();
}

void anti_entropy::start_sending() {
  if (!std::exchange(sending_, true)) broadcast_status();
}

bool anti_entropy::passed_rollback_check() const {
  return summarize_peers().acked_peers + 1 >= group_.majority() && !peer_detected_rollback();
}

bool anti_entropy::is_first_reachable() const {
  for (const auto each : group_.replicas) {
    if (each == self_.node().id) return true;
    const auto at = std::ranges::find(peers_, each, &peer::id);
    if (is_reachable(*at) && at->initialized) return false;
  }
  return true;
}

std::optional<node_id> anti_entropy::snapshot_source() const {
  if (!sending_) return std::nullopt;  // what comes before its log's end is settled might be cut
  for (const auto& each : peers_)
    if (is_reachable(each) && each.snapshot_offered_at != time_point{} &&
        self_.now() - each.snapshot_offered_at >= heartbeats(offer_delay_heartbeats))
      return each.id;
  return std::nullopt;
}

void anti_entropy::clear_snapshot_offers() {
  for (auto& each : peers_) each.snapshot_offered_at = {};
}

std::optional<duration> anti_entropy::staleness() const {
  duration oldest{0};
  for (const auto& each : peers_) {
    if (each.caught_up_at == time_point{}) return std::nullopt;
    oldest = std::max(oldest, self_.now() - each.caught_up_at);
  }
  return oldest;
}

anti_entropy::peer_summary anti_entropy::summarize_peers() const {
  peer_summary all{true, true, 0};
  for (const auto& each : peers_) {
    if (!each.first_contact_vector) {
      all.all_contacted = false;
      continue;
    }
    all.initialized_peers += each.initialized ? 1 : 0;
    all.acked_peers += each.acked_heartbeat > 0 ? 1 : 0;
    all.serving_peers += each.serving && is_reachable(each) ? 1 : 0;
    const bool covered = store_.records().applied().covers(*each.first_contact_vector);
    all.caught_up = all.caught_up && covered;
    all.caught_up_with_reachable = all.caught_up_with_reachable && (covered || !is_reachable(each));
  }
  return all;
}

std::vector<node_id> anti_entropy::uncontacted_peers() const {
  std::vector<node_id> all;
  for (const auto& each : peers_)
    if (!each.first_contact_vector) all.push_back(each.id);
  return all;
}

}  // namespace understudy::multi_writer
